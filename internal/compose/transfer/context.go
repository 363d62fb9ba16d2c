//go:build linux

package transfer

import (
	"errors"
	"os"
	"slices"

	"socialweb.computer/infra-apiserver/internal/compose/statedir"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// ContextDir returns the guest's copy of a build's context.
func (s *Store) ContextDir(key string) string { return s.context(key, "files") }

// context returns a path in the state of a context. Its index exists only while it matches its files.
func (s *Store) context(key, name string) string {
	return s.Local("contexts", contextName(key), name)
}

func contextName(key string) string { return (&project.Target{Context: key}).Key() }

// surveyContext discards a copy that has no index.
func (s *Store) surveyContext(t project.Target) (_ *Receiver, err error) {
	d := &destination{Target: t, dir: s.ContextDir(t.Context)}
	if d.index, err = readIndex(s.context(t.Context, sealedIndexFile)); err != nil || !statedir.Exists(d.dir) {
		d.index = nil
		if err := s.Remove(d.dir); err != nil {
			return nil, err
		}
	}
	return &Receiver{destination: d, Holding: project.Holding{State: project.TargetLacking}}, os.MkdirAll(s.context(t.Context, ""), 0o700)
}

// sealContext puts the offered files in place, and returns their digest.
func (s *Store) sealContext(t *Receiver) (digest string, _ error) {
	plan := newPlan(&t.Target, t.index, t.offered, t.spool, true)
	if len(t.offered) == 0 || len(plan.Missing) > 0 {
		return "", t.incompleteError()
	}
	digest = plan.digest()
	return digest, s.fillContext(t.destination, plan.entries)
}

// fillContext performs the actions of a plan.
func (s *Store) fillContext(d *destination, entries []copiedFile) error {
	index := s.context(d.Context, sealedIndexFile)
	if err := s.Remove(index); err != nil {
		return err
	}
	d.index = entries
	if err := s.placeEntries(d); err != nil {
		return err
	}
	if err := statedir.SyncAll(d.dir); err != nil {
		return err
	}
	for i := range d.index {
		d.index[i].Action = keepFile
	}
	if err := s.writeIndex(index, d.index); err != nil {
		return err
	}
	return s.DiscardSpool(d.Key())
}

// KeepContexts deletes all other contexts, and their unfinished transfers.
func (s *Store) KeepContexts(keys []string) error {
	entries, _ := os.ReadDir(s.Local("contexts")) // The directory may not exist.
	for _, e := range entries {
		if !slices.ContainsFunc(keys, func(key string) bool { return contextName(key) == e.Name() }) {
			if err := errors.Join(s.DiscardSpool(e.Name()), s.Remove(s.Local("contexts", e.Name()))); err != nil {
				return err
			}
		}
	}
	return nil
}

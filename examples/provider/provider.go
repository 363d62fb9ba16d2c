package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// sandboxes implements provider.Provider. It keeps all state in files, so that another controller
// can take over. The directory DIR/WORKSPACE/IDENTITY contains the ledger and one subdirectory for
// each guest.
type sandboxes struct {
	dir, agent string
	// step is called after each durable change. The conformance suite uses this hook to simulate a
	// crash.
	step func(string)
}

func (*sandboxes) OwnDisk() bool { return true }

func (*sandboxes) Plan(d *provider.Deployment) (*provider.Plan, error) {
	for _, w := range d.Spec.Workloads {
		if len(w.SecretReferences) > 0 {
			return nil, provider.Refuse(provider.CodeSecretsUnsupported, nil)
		}
	}
	return provider.NewPlan(d), nil
}

func (s *sandboxes) Apply(ctx context.Context, d *provider.Deployment, plan *provider.Plan, token int64) error {
	return s.change(ctx, d.Ref, token, func(l *provider.Ledger) error {
		if l.Deleting {
			return provider.Refuse(provider.CodeIdentityUsed, nil)
		}
		if err := l.SetPlan(d.Generation, plan); err != nil {
			return err
		}
		if err := s.writeLedger(l); err != nil {
			return err
		}
		if err := s.prune(d.Ref, plan.Guests); err != nil {
			return err
		}
		for i := range plan.Guests {
			if err := s.guest(d.Ref, plan.Guests[i].Name).ensure(ctx, l, &plan.Guests[i]); err != nil {
				return err
			}
		}
		l.Applied = true
		return s.writeLedger(l)
	})
}

func (s *sandboxes) Delete(ctx context.Context, r provider.Ref, token int64) error {
	return s.change(ctx, r, token, func(l *provider.Ledger) error {
		l.Deleting, l.Plan = true, nil
		if err := s.writeLedger(l); err != nil {
			return err
		}
		if err := s.prune(r, nil); err != nil {
			return err
		}
		l.Deleted = true
		return s.writeLedger(l)
	})
}

// prune deletes the guests that are not in keep.
func (s *sandboxes) prune(r provider.Ref, keep []provider.PlannedGuest) error {
	entries, err := os.ReadDir(s.path(r))
	for _, e := range entries {
		if e.IsDir() && !slices.ContainsFunc(keep, func(g provider.PlannedGuest) bool { return g.Name == e.Name() }) {
			err = errors.Join(err, s.guest(r, e.Name()).remove())
		}
	}
	return err
}

func (s *sandboxes) Observe(ctx context.Context, r provider.Ref) (*provider.Observed, error) {
	l, err := readLedger(s.path(r, ledgerFile))
	if err != nil || l == nil || l.Ref != r {
		return &provider.Observed{}, err
	}
	o := &provider.Observed{Ledger: l}
	for i := 0; l.Plan != nil && i < len(l.Plan.Guests); i++ {
		planned := &l.Plan.Guests[i]
		o.Guests = append(o.Guests, s.guest(r, planned.Name).observe(ctx, l, planned))
	}
	return o, nil
}

// Notify detects changes by polling. A production provider would watch its guests instead.
func (s *sandboxes) Notify(changed func(provider.Ref)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for last := map[provider.Ref]*provider.Observed{}; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			paths, _ := filepath.Glob(filepath.Join(s.dir, "*", "*", ledgerFile))
			for _, path := range paths {
				l, err := readLedger(path)
				if err != nil || l == nil || l.Deleted {
					continue
				}
				if now, err := s.Observe(ctx, l.Ref); err == nil && !reflect.DeepEqual(now, last[l.Ref]) {
					last[l.Ref] = now
					changed(l.Ref)
				}
			}
		}
	}()
	return func() { cancel(); <-done }
}

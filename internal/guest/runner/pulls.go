package runner

import (
	"context"
	"errors"
	"maps"
	"slices"

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

const (
	pullsFile = "runner/pulls.json"
	// pulledFile is not part of the data. It contains the value of Pending that this guest has written.
	pulledFile = "pulled.json"
)

// pulls is what one pull must know about the earlier ones.
type pulls struct {
	// Rejected has the new pins of each update that was rolled back. Nobody knows which of its images was at fault, so all
	// are skipped until one of their tags moves again. The images of other services are still updated.
	Rejected []map[string]string `json:"rejected,omitempty"`
	// Pending has the new pins from the staging of a pull until its switch. The backup before an update therefore has them,
	// and a guest that has received that backup counts them as rejected.
	Pending map[string]string `json:"pending,omitempty"`
	Failed  bool              `json:"failed,omitempty"`
}

func (f files) pulls() pulls {
	p, _ := readJSON[pulls](f.state(pullsFile)) // The next pull replaces a damaged file.
	if own, _ := readJSON[map[string]string](f.local(pulledFile)); len(p.Pending) > 0 && !maps.Equal(own, p.Pending) {
		p.Rejected, p.Pending = append(p.Rejected, p.Pending), nil
	}
	return p
}

// markPending records the pins with which a staged revision differs from the active one.
func (f files) markPending(v *revision) error {
	old, err := f.linked(active)
	if err == nil {
		err = f.clearPending() // A crash must not leave the two files with different pins.
	}
	if err != nil {
		return err
	}
	p := f.pulls()
	p.Pending = movedPins(old, v)
	if err := f.writeJSON(f.local(pulledFile), p.Pending); err != nil {
		return err
	}
	return f.writeJSON(f.state(pullsFile), p)
}

func (f files) clearPending() error {
	p := f.pulls()
	if len(p.Pending) == 0 {
		return nil
	}
	p.Pending = nil
	return f.writeJSON(f.state(pullsFile), p)
}

// movedPins returns the pins of a revision for which an earlier one has the same tag and another digest.
func movedPins(old, v *revision) map[string]string {
	pins := maps.Clone(v.pins)
	maps.DeleteFunc(pins, func(image, pin string) bool { return old.pins[image] == "" || old.pins[image] == pin })
	return pins
}

// reject remembers the images that a rollback gives up.
func (f files) reject(from string, target *revision) error {
	undone, err := f.revision(from)
	if err != nil {
		return nil //nolint:nilerr // a revision that was never staged has no pins
	}
	p, pins := f.pulls(), movedPins(target, undone)
	if len(pins) == 0 || slices.ContainsFunc(p.Rejected, func(other map[string]string) bool { return maps.Equal(other, pins) }) {
		return nil
	}
	p.Rejected = append(p.Rejected, pins)
	return f.writeJSON(f.state(pullsFile), p)
}

// skipRejected gives a revision the active pins instead of those that were rolled back, and returns the affected services.
// It forgets the updates whose tags have moved.
func (r *Runner) skipRejected(v *revision) (services []string, _ error) {
	old, err := r.linked(active)
	if err != nil {
		return nil, err
	}
	p := r.pulls()
	before := len(p.Rejected)
	p.Rejected = slices.DeleteFunc(p.Rejected, func(pins map[string]string) bool {
		for image, pin := range pins {
			if v.pins[image] != pin || old.pins[image] == pin || old.pins[image] == "" {
				return true
			}
		}
		return false
	})
	for _, s := range v.services {
		if p.skips(s.image, old) {
			v.pins[s.image], services = old.pins[s.image], append(services, s.name)
		}
	}
	if len(p.Rejected) == before {
		return services, nil
	}
	if len(p.Rejected) == 0 && maps.Equal(old.pins, v.pins) { // The publisher has withdrawn the image.
		err = r.forgetRollback(old.lastUpdate().State)
	}
	return services, errors.Join(err, r.writeJSON(r.state(pullsFile), p))
}

// skips reports whether an image has a rejected pin that a revision does not use.
func (p pulls) skips(image string, v *revision) bool {
	return slices.ContainsFunc(p.Rejected, func(pins map[string]string) bool { return pins[image] != "" && pins[image] != v.pins[image] })
}

// notePull records the result of a Pull for the status.
func (r *Runner) notePull(ctx context.Context, q *project.Request, failure error) {
	if p := r.pulls(); ctx.Err() == nil && !r.fenced() && p.Failed != (failure != nil) && (q.Kind == project.Pull || q.Pull && failure == nil) {
		p.Failed = failure != nil
		_ = r.writeJSON(r.state(pullsFile), p) // The status also reports a full disk.
	}
}

// newerImages returns the services that a pull would update, and those that it would skip.
func (f files) newerImages(v *revision) (newer, skipped []string) {
	last, _ := readJSON[survey](f.state(surveyFile)) // The next survey replaces a damaged file.
	p := f.pulls()
	for _, s := range v.services {
		if p.skips(s.image, v) {
			skipped = append(skipped, s.name)
		} else if pin := v.pins[s.image]; pin != "" && last.Moved[s.image] == pin {
			newer = append(newer, s.name)
		}
	}
	return newer, skipped
}

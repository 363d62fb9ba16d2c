//go:build linux

package runner

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
)

// rejectedImage is what is known about a pin of an update that was rolled back. The release 1ca4344c stored none of it.
type rejectedImage struct {
	// ID identifies this platform's image, which several pins can have.
	ID string `json:"id,omitempty"`
	// Companion is true if another image of the update has failed. This one returns with the correction of that image,
	// because the two may work only together.
	Companion bool `json:"companion,omitempty"`
}

func (p pulls) rejects(image, pin string) bool {
	return slices.ContainsFunc(p.Rejected, func(pins map[string]string) bool { return pins[image] == pin })
}

// skips reports whether an image has a rejected pin that a revision does not use.
func (p pulls) skips(image string, v *revision) bool {
	return slices.ContainsFunc(p.Rejected, func(pins map[string]string) bool { return pins[image] != "" && pins[image] != v.pins[image] })
}

// forget ends some rejections, and then those of the updates of which only companions remain.
func (p *pulls) forget(ended func(image, pin string) bool) {
	hasFailed := func(pin string) bool { return !p.Images[pin].Companion }
	p.Rejected = slices.DeleteFunc(p.Rejected, func(pins map[string]string) bool {
		maps.DeleteFunc(pins, ended)
		return !slices.ContainsFunc(slices.Collect(maps.Values(pins)), hasFailed)
	})
	var remaining []string
	for _, pins := range p.Rejected {
		remaining = slices.AppendSeq(remaining, maps.Values(pins))
	}
	maps.DeleteFunc(p.Images, func(pin string, _ rejectedImage) bool { return !slices.Contains(remaining, pin) })
}

// reject remembers the images that a rollback gives up.
func (r *Runner) reject(ctx context.Context, from string, target *revision) error {
	undone, err := r.revision(from)
	if err != nil {
		return nil //nolint:nilerr // a revision that was never staged has no pins
	}
	p, pins := r.pulls(), movedPins(target, undone)
	if len(pins) == 0 || slices.ContainsFunc(p.Rejected, func(other map[string]string) bool { return maps.Equal(other, pins) }) {
		return nil
	}
	blamed := slices.DeleteFunc(undone.failedImages(), func(image string) bool { return pins[image] == "" })
	for image, pin := range pins {
		p.Images[pin] = rejectedImage{ID: r.imageID(ctx, pin), Companion: len(blamed) > 0 && !slices.Contains(blamed, image)}
	}
	p.Rejected = append(p.Rejected, pins)
	return r.WriteJSON(r.State(project.PullsFile), p)
}

// failedImages returns the images of the services that have failed the revision's watch. A port names no image,
// because the fault can be behind a proxy.
func (v *revision) failedImages() (images []string) {
	for _, f := range v.lastUpdate().Failure {
		if s := v.service(f.Service); s != nil && f.Cause != projectreport.NotStarted {
			images = append(images, s.image)
		}
	}
	return images
}

// accept ends the rejections of the images that a deploy installs after all.
func (r *Runner) accept(ctx context.Context, v *revision) error {
	p := r.pulls()
	if len(p.Rejected) == 0 {
		return nil
	}
	p.forget(func(image, pin string) bool { return r.isImage(ctx, v.pins[image], pin, p.Images[pin].ID) })
	return r.WriteJSON(r.State(project.PullsFile), p)
}

// fetchUnlessRejected is like fetchImages, but keeps the active pins for the tags that still name a rejected image, and
// returns the affected services. It forgets the other rejections.
func (r *Runner) fetchUnlessRejected(ctx context.Context, old, v *revision, credentials []byte, log io.Writer) (services []string, failure error) {
	p := r.pulls()
	if len(p.Rejected) == 0 {
		return nil, r.fetchImages(ctx, old, v, credentials, log)
	}
	p.forget(func(image, pin string) bool {
		s := v.serviceWith(image)
		if s == nil || old.pins[image] == "" || old.pins[image] == pin {
			return true
		}
		if !v.selects(image) {
			return false
		}
		id := cmp.Or(p.Images[pin].ID, r.imageID(ctx, pin))
		if same, err := r.tagNames(ctx, s, pin, id, credentials); err == nil {
			return !same
		}
		// The image is built, or only Docker can reach its registry.
		if failure == nil {
			failure = r.fetchImage(ctx, old, v, s, credentials, log)
		}
		return !r.isImage(ctx, v.pins[image], pin, id)
	})
	if failure != nil {
		return nil, failure
	}
	for _, s := range v.services {
		if v.selects(s.image) && p.skips(s.image, old) {
			v.pins[s.image] = old.pins[s.image]
			services = append(services, s.name)
		}
	}
	if err := r.fetchImages(ctx, old, v, credentials, log); err != nil { // A pull that fails forgets nothing.
		return nil, err
	}
	if len(p.Rejected) == 0 && maps.Equal(old.pins, v.pins) { // The publisher has withdrawn the image.
		failure = r.forgetRollback(old.lastUpdate().State)
	}
	return services, errors.Join(failure, r.WriteJSON(r.State(project.PullsFile), p))
}

//go:build linux

package runner

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/compose/docker"
	"socialweb.computer/infra-apiserver/internal/compose/statedir"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/filelock"
)

const (
	surveyFile = "runner/registries.json"
	// surveyInterval is how often the guest asks the registries whether its images have moved or were deleted.
	surveyInterval = 24 * time.Hour
	// surveyTimeout limits all requests of a survey together, because a move waits for it.
	surveyTimeout = 30 * time.Second
)

// survey has the last answers of the registries.
type survey struct {
	At time.Time
	// Moved has the pin of each image whose tag names another image.
	Moved map[string]string
	// Problems says for a pin why the next guest may lack its image.
	Problems map[string]string
}

// digestOf asks a registry for the digest of an image. The error can match errVanished.
func (r *Runner) digestOf(ctx context.Context, image string, credentials []byte) (string, error) {
	return withLogin(credentials, image, func(auth docker.Auth) (string, error) { return r.resolve(ctx, image, auth) })
}

// tagNames asks the registry whether a service's tag names the image with a pin and an ID. The ID may be empty. A tag's digest
// also changes with the images for other platforms.
func (r *Runner) tagNames(ctx context.Context, s *service, pin, id string, credentials []byte) (bool, error) {
	if project.IsBuilt(s.image) {
		return false, errVanished
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	digest, err := r.digestOf(ctx, s.image, credentials)
	if err != nil {
		return false, err
	}
	if strings.HasSuffix(pin, "@"+digest) {
		return true, nil
	}
	identify := func(image string) (string, error) {
		return withLogin(credentials, image, func(auth docker.Auth) (string, error) { return r.identify(ctx, image, s.platform, auth) })
	}
	if id == "" {
		if id, err = identify(pin); err != nil {
			return false, err
		}
	}
	now, err := identify(s.image)
	return now == id, err
}

// ProtectImages asks the registries for the images that the project and its rollback need, and saves each image that
// has vanished. The error says which images the next guest may lack.
func (r *Runner) ProtectImages(ctx context.Context) error {
	secret, _ := r.readSecret() // Public images need no credentials.
	unlock, err := r.Lock(ctx, imagesLock, filelock.Shared)
	if err != nil {
		return err
	}
	defer unlock()
	asking, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	s := survey{At: r.now(), Moved: map[string]string{}, Problems: map[string]string{}}
	asked := map[string]bool{}
	for _, link := range []string{active, good, previous, stable} {
		v, err := r.linked(link)
		if err != nil {
			return err
		}
		for _, image := range slices.Sorted(maps.Keys(v.pins)) {
			if project.IsBuilt(image) {
				continue
			}
			pin := v.pins[image]
			if user := v.serviceWith(image); user != nil && link == active && pin != image {
				if same, err := r.tagNames(asking, user, pin, r.imageID(ctx, pin), secret.Credentials); err == nil && !same {
					s.Moved[image] = pin
				}
			}
			if asked[pin] || statedir.Exists(r.savedImageFile(pin)) {
				continue
			}
			asked[pin] = true
			if problem := r.protectImage(ctx, asking, pin, secret.Credentials); problem != nil && link == active {
				s.Problems[pin] = fmt.Sprintf("a new guest may lack the image %s: %v", image, problem)
			}
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if r.fenced() {
		return errFenced
	}
	if err := r.WriteJSON(r.State(surveyFile), s); err != nil || len(s.Problems) == 0 {
		return err
	}
	return errors.New(strings.Join(slices.Sorted(maps.Values(s.Problems)), "; "))
}

func (r *Runner) protectImage(ctx, asking context.Context, pin string, credentials []byte) error {
	switch _, err := r.digestOf(asking, pin, credentials); {
	case err == nil:
		return nil
	case !errors.Is(err, errVanished):
		return fmt.Errorf("its registry did not answer: %w", err)
	}
	if err := r.guarded(ctx, func(ctx context.Context) error { return r.saveImage(ctx, pin, math.MaxInt64) }); err != nil {
		return fmt.Errorf("its registry has dropped it or refuses the login, and it cannot be saved: %w", err)
	}
	return nil
}

// registryWarnings returns what the last survey has found about the pins of a revision.
func (f files) registryWarnings(v *revision) (warnings []string) {
	s, _ := statedir.ReadJSON[survey](f.State(surveyFile)) // The next survey replaces a damaged file.
	var moved []string
	for _, image := range slices.Sorted(maps.Keys(v.pins)) {
		if s.Moved[image] == v.pins[image] && !f.pulls().skips(image, v) {
			moved = append(moved, image)
		}
		if problem := s.Problems[v.pins[image]]; problem != "" {
			warnings = append(warnings, problem)
		}
	}
	if len(moved) > 0 {
		warnings = append(warnings, "there are newer images for "+strings.Join(moved, ", ")+"; to use them, deploy with --pull")
	}
	return warnings
}

// maintain does the daily work if it is due, and returns the time until it is due again.
func (r *Runner) maintain(ctx context.Context) time.Duration {
	last, _ := statedir.ReadJSON[survey](r.State(surveyFile))
	if r.surveyedAt.After(last.At) { // A full disk keeps a survey from being stored.
		last.At = r.surveyedAt
	}
	if age := r.now().Sub(last.At); age >= 0 && age < surveyInterval {
		return surveyInterval - age
	}
	if r.revisionOf(active) == "" {
		return surveyInterval
	}
	_ = r.cleanUp(ctx)       // The next deploy reports the error.
	_ = r.ProtectImages(ctx) // The survey has the problems.
	if ctx.Err() == nil {
		r.surveyedAt = r.now()
	}
	return surveyInterval
}

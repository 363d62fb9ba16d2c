package runner

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/distribution/reference"
	"golang.org/x/sys/unix"
	"oras.land/oras-go/v2/errdef"
	"oras.land/oras-go/v2/registry/remote"
	"oras.land/oras-go/v2/registry/remote/auth"
	"oras.land/oras-go/v2/registry/remote/errcode"

	"socialweb.computer/infra-apiserver/internal/guest/docker"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

const (
	surveyFile     = "runner/registries.json"
	surveyInterval = 24 * time.Hour
	// surveyTimeout limits all requests of a survey together, because a move waits for it.
	surveyTimeout = 30 * time.Second
)

// errVanished means that a registry answers, but does not supply an image.
var errVanished = errors.New("the registry does not supply the image")

// survey has the last answers of the registries.
type survey struct {
	At time.Time
	// Moved has the pin of each image whose tag names another digest.
	Moved map[string]string
	// Problems says for a pin why the next guest may lack its image.
	Problems map[string]string
}

// authFor returns the credential for an image's registry.
func authFor(credentials []byte, image string) docker.Auth {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return docker.Auth{}
	}
	_, login := decodeCredentials(credentials).For(reference.Domain(named))
	if pair, err := base64.StdEncoding.DecodeString(login.Auth); err == nil && len(pair) > 0 {
		login.Username, login.Password, _ = strings.Cut(string(pair), ":")
	}
	return docker.Auth{Username: login.Username, Password: login.Password, IdentityToken: login.IdentityToken}
}

// resolveInRegistry sends a HEAD request, which Docker Hub does not count as a pull.
func resolveInRegistry(ctx context.Context, image string, a docker.Auth) (string, error) {
	named, err := reference.ParseDockerRef(image)
	if err != nil {
		return "", err
	}
	repository, err := remote.NewRepository(named.String())
	if err != nil {
		return "", err
	}
	registry := repository.Reference.Registry
	repository.Client = &auth.Client{Credential: auth.StaticCredential(registry, auth.Credential{
		Username: a.Username, Password: a.Password, RefreshToken: a.IdentityToken,
	})}
	manifest, err := repository.Resolve(ctx, repository.Reference.Reference)
	host := (&url.URL{Host: registry}).Hostname()
	if _, unanswered := errors.AsType[*url.Error](err); unanswered && (host == "localhost" || net.ParseIP(host).IsLoopback()) {
		repository.PlainHTTP = true // Docker does the same.
		manifest, err = repository.Resolve(ctx, repository.Reference.Reference)
	}
	// Docker Hub denies the access to a repository that has been deleted.
	response, answered := errors.AsType[*errcode.ErrorResponse](err)
	denied := answered && (response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden)
	if denied || errors.Is(err, errdef.ErrNotFound) || errors.Is(err, auth.ErrBasicCredentialNotFound) {
		return "", errVanished
	}
	return manifest.Digest.String(), err
}

// ProtectImages asks the registries for the images that the project and its rollback need, and saves each image that
// has vanished. The error says which images the next guest may lack.
func (r *Runner) ProtectImages(ctx context.Context) error {
	secret, _ := r.readSecret() // Public images need no credentials.
	unlock, err := r.lock(ctx, imagesLock, unix.LOCK_SH)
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
			pin, credential := v.pins[image], authFor(secret.Credentials, image)
			if link == active && pin != image {
				if digest, err := r.resolve(asking, image, credential); err == nil && !strings.HasSuffix(pin, "@"+digest) {
					s.Moved[image] = pin
				}
			}
			if asked[pin] || exists(r.savedImageFile(pin)) {
				continue
			}
			asked[pin] = true
			if problem := r.protectImage(ctx, asking, pin, credential); problem != nil && link == active {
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
	if err := r.writeJSON(r.state(surveyFile), s); err != nil || len(s.Problems) == 0 {
		return err
	}
	return errors.New(strings.Join(slices.Sorted(maps.Values(s.Problems)), "; "))
}

func (r *Runner) protectImage(ctx, asking context.Context, pin string, credential docker.Auth) error {
	switch _, err := r.resolve(asking, pin, credential); {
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
	s, _ := readJSON[survey](f.state(surveyFile)) // The next survey replaces a damaged file.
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
	last, _ := readJSON[survey](r.state(surveyFile))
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

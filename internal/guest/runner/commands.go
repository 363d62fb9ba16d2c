package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/docker"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// deliveryTimeout is how long an update waits for its Secret.
const deliveryTimeout = 150 * time.Second

var errNoService = errors.New(project.Unit + " is not running in the guest: a deploy starts it")

// Check returns an error unless the Secret's revision works, and otherwise the warnings about it. If a revision
// is given, the Secret must have it.
func (r *Runner) Check(ctx context.Context, revision string) (warnings []string, _ error) {
	secret, err := r.readSecret()
	if err != nil {
		return nil, fmt.Errorf("the guest lacks the project's Secret: %w", err)
	}
	a, err := r.status()
	switch id := secret.ID(); {
	case err != nil:
		return nil, err
	case revision != "" && (revision != id.Revision || a.Substitution != ""):
		return nil, errors.New("the guest has another revision")
	case !r.serviceRuns():
		return nil, errNoService
	case a.DockerDown:
		return nil, docker.ErrDown
	case a.Secret == id && (a.Refusal != "" || a.Message != "" && a.CreatedAt.IsZero()):
		return nil, errors.New("the project's last update has failed: " + cmp.Or(a.Refusal, a.Message))
	case a.Secret != id || a.CreatedAt.IsZero() || a.Phase == phaseStopped:
		return nil, errors.New("the project is being started or updated")
	}
	w, err := r.look(ctx, false)
	if err != nil {
		return nil, err
	}
	if w.id != a.Revision {
		return nil, errors.New("the project's state in " + project.Root + "/.state is missing or has changed: deploy the project again")
	}
	for _, u := range w.uploads {
		if !exists(r.path(project.Root, u.path)) {
			return nil, fmt.Errorf("the mount %s is missing", path.Join(project.Root, u.path))
		}
	}
	if problems := w.problems(); len(problems) > 0 {
		return nil, errors.New(join(problems))
	}
	return slices.Concat(a.Warnings, w.endless(), r.registryWarnings(w.revision)), nil
}

// Wait copies the log of the attempt for a revision, and returns its outcome.
func (r *Runner) Wait(ctx context.Context, revision string, log io.Writer) project.Result {
	return r.await(ctx, project.SecretID{Revision: revision}, "", log)
}

// await follows the attempts for a Secret until one ends. The Secret's credentials and the request may be empty.
func (r *Runner) await(ctx context.Context, secret project.SecretID, request string, log io.Writer) project.Result {
	interrupted := project.Result{Outcome: project.Interrupted, Message: "another update, a move or a shutdown has interrupted this one"}
	matches := func(id project.SecretID) bool {
		return id.Revision == secret.Revision && (secret.Credentials == "" || id.Credentials == secret.Credentials)
	}
	var serial, shown int
	for deadline := r.now().Add(deliveryTimeout); ; {
		a, err := r.status()
		switch own := err == nil && matches(a.Secret) && (request == "" || slices.Contains(a.Requests, request)); {
		case serial != 0 && (!own || a.Phase == phaseStopped):
			return interrupted
		case own:
			if a.Serial != serial {
				serial, shown = a.Serial, 0
			}
			if content, _ := os.ReadFile(r.run("log")); len(content) > shown {
				_, _ = log.Write(content[shown:]) // The result reports a broken connection.
				shown = len(content)
			}
			if a.Phase == phaseDone {
				return project.Result{Outcome: a.Outcome, Message: a.Message}
			}
		case r.now().After(deadline):
			if now, _ := r.readSecret(); !matches(now.ID()) {
				return project.Result{Outcome: project.NotDelivered}
			}
			if a.DockerDown || !r.serviceRuns() {
				return project.Result{Outcome: project.Refused, Message: "docker.service or " + project.Unit + " is not running in the guest"}
			}
			deadline = r.now().Add(time.Second) // The last attempt is still stopping a container.
		}
		if pause(ctx) != nil {
			return interrupted
		}
	}
}

// Again asks for a new attempt with the present Secret, and waits until it has begun.
func (r *Runner) Again(ctx context.Context) error {
	secret, err := r.readSecret()
	if err != nil {
		return err
	}
	if err := r.takeOver(ctx); err != nil {
		return err
	}
	id, err := r.request(secret.ID())
	ctx, cancel := context.WithTimeoutCause(ctx, deliveryTimeout, errors.New("the guest has not begun the update"))
	defer cancel()
	for err == nil && exists(r.run("requests", id)) {
		err = pause(ctx)
	}
	return err
}

// Mark records the backup that precedes an update, and returns the last revision that has worked. After a failed
// update, the backup to return to is still the one from before that update.
func (r *Runner) Mark(backup string) (string, error) {
	last := r.revisionOf(good)
	if last == "" || last != r.revisionOf(active) {
		return last, nil
	}
	return last, r.write(r.state(last, "backup"), []byte(backup+"\n"))
}

// Previous returns the archive for a rollback, and the backup that has its data. The backup is "" if no later
// revision has run.
func (r *Runner) Previous() (backup string, archive []byte, _ error) {
	secret, err := r.readSecret()
	if err != nil {
		return "", nil, err
	}
	target := r.revisionOf(good)
	if target == secret.ID().Revision {
		target = r.revisionOf(previous)
	}
	if target == "" {
		return "", nil, errors.New("the guest has no earlier project that has worked")
	}
	if target != r.revisionOf(active) {
		backup = text(r.state(target, "backup"))
	}
	archive, err = os.ReadFile(r.state(target, project.KeyArchive))
	return backup, archive, err
}

// ComposeCommand returns the arguments and the additional environment of a Compose command in the project.
func (r *Runner) ComposeCommand(args []string) (all, environment []string, _ error) {
	if r.revisionOf(active) == "" {
		return nil, nil, errors.New("the project has not started yet: kubectl infra deploy shows why")
	}
	config := r.run("docker", "config.json")
	if err := os.MkdirAll(path.Dir(config), 0o700); err != nil {
		return nil, nil, err
	}
	if err := os.Symlink(r.secrets(project.KeyRegistry), config); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, nil, err
	}
	v := &revision{dir: r.state(active)}
	return append([]string{"docker", "compose"}, v.composeArgs(args...)...), []string{"DOCKER_CONFIG=" + path.Dir(config)}, nil
}

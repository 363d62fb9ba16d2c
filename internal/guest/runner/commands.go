//go:build linux

package runner

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/guest/statedir"
	"socialweb.computer/infra-apiserver/internal/guest/verdict"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
)

// deliveryTimeout is how long an update waits for its Secret.
const deliveryTimeout = 150 * time.Second

var interrupted = project.Result{Outcome: project.Interrupted, Message: "another update, a move or a shutdown has interrupted this one"}

// Wait copies the log of the attempt for a revision, and returns its outcome.
func (r *Runner) Wait(ctx context.Context, revision string, log io.Writer) project.Result {
	return r.await(ctx, project.SecretID{Revision: revision}, "", log)
}

// await follows the attempts for a Secret until one ends. The Secret's credentials and the request may be empty.
func (r *Runner) await(ctx context.Context, secret project.SecretID, request string, log io.Writer) project.Result {
	matches := func(id project.SecretID) bool {
		return id.Revision == secret.Revision && (secret.Credentials == "" || id.Credentials == secret.Credentials)
	}
	var serial, shown int
	for deadline := r.now().Add(deliveryTimeout); ; {
		a, err := r.status()
		switch own := err == nil && matches(a.Secret) && (request == "" || slices.Contains(a.Requests, request)); {
		case serial != 0 && (!own || a.Phase == verdict.PhaseStopped):
			return interrupted
		case own:
			if a.Serial != serial {
				serial, shown = a.Serial, 0
			}
			if content, _ := os.ReadFile(r.Volatile("log")); len(content) > shown {
				_, _ = log.Write(content[shown:]) // The result reports a broken connection.
				shown = len(content)
			}
			if a.Phase == verdict.PhaseDone {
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
		if r.sleep(ctx, pollInterval) != nil {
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
	if err := r.Remove(r.State(active, updateFile)); err != nil {
		return err
	}
	id, err := r.request(secret.ID())
	ctx, cancel := context.WithTimeoutCause(ctx, deliveryTimeout, errors.New("the guest has not begun the update"))
	defer cancel()
	for err == nil && statedir.Exists(r.Volatile("requests", id)) {
		err = sleep.For(ctx, pollInterval)
	}
	return err
}

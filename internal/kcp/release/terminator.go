package release

import (
	"context"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/kcp/export"
)

// idlePoll is the polling interval while no workspace is being deleted.
const idlePoll = 10 * time.Second

// Terminator releases each workspace that is being deleted, and then allows kcp to complete the
// deletion. It handles only workspaces whose WorkspaceType has the same name as the export. See
// export.Client.
type Terminator struct {
	// Export is the client of the APIExport that the workspaces bind.
	Export *export.Client
	// Server is the server that stores the workspaces' objects.
	Server *Server
	// Clock schedules the polls.
	Clock clock.Clock

	runs      map[string]*run // by workspace
	lastError string          // the last error that was logged
}

// Run releases workspaces until ctx is canceled.
func (t *Terminator) Run(ctx context.Context) {
	t.runs = map[string]*run{}
	for {
		pause := idlePoll
		if t.poll(ctx); len(t.runs) > 0 {
			pause = defaultPoll
		}
		select {
		case <-ctx.Done():
			return
		case <-t.Clock.After(pause):
		}
	}
}

// poll runs one release step for every workspace that is being deleted.
func (t *Terminator) poll(ctx context.Context) {
	all, err := t.Export.Terminating(ctx)
	t.logError(ctx, err)
	current := map[string]*run{}
	var group errgroup.Group
	group.SetLimit(concurrency)
	for i := range all {
		ws := all[i].Workspace
		r := t.runs[ws]
		if r == nil {
			log := klog.FromContext(ctx).WithValues("workspace", ws)
			r = newRun(Options{Server: t.Server, Workspace: ws, Force: true, Out: &logWriter{log: log}})
		}
		current[ws] = r
		group.Go(func() error {
			var err error
			if r.stepOnce(ctx) {
				err = t.Export.Terminated(ctx, &all[i])
			} else {
				err = t.Export.ReportBlocked(ctx, &all[i], r.cause)
			}
			if err != nil {
				r.printOnce("workspace "+ws, "will be retried: "+err.Error())
			}
			return nil
		})
	}
	_ = group.Wait() // its functions return nil
	t.runs = current
}

// logError logs err unless it repeats the previous error.
func (t *Terminator) logError(ctx context.Context, err error) {
	switch {
	case ctx.Err() != nil:
	case err == nil:
		t.lastError = ""
	case err.Error() != t.lastError:
		t.lastError = err.Error()
		klog.FromContext(ctx).Error(err, "Failed to list all workspaces that are being deleted, will retry; their deletion is delayed")
	}
}

// stepOnce runs one release step, and reports whether the workspace has no objects left.
func (r *run) stepOnce(ctx context.Context) bool {
	if err := checkName(r.Workspace); err != nil {
		r.printOnce("workspace "+r.Workspace, err.Error())
		return false
	}
	has, err := r.Server.read(ctx, r.Workspace)
	switch {
	case ctx.Err() != nil:
	case err != nil:
		r.printOnce("workspace "+r.Workspace, "will be checked again: "+err.Error())
	case has.count(Resources...) == 0:
		r.printOnce("workspace "+r.Workspace, r.outcome())
		return true
	default:
		_ = r.step(ctx, has) // step has already printed its errors.
		r.printWaiting(has)
		r.cause = r.causeOfWait(has)
	}
	return false
}

// causeOfWait returns why a release cannot finish by itself, or "".
func (r *run) causeOfWait(has objects) string {
	if obstacles := has.obstacles(); len(obstacles) > 0 {
		return obstacles[0].Explain(r.Workspace)
	}
	if len(r.blocked) > 0 {
		return fmt.Sprintf("%s. The server's operator can run `infra-apiserver kcp release %s --force` with --orphans=release or --orphans=leave", ErrOrphans, r.Workspace)
	}
	return ""
}

// logWriter writes the progress messages of a release to the log.
type logWriter struct{ log klog.Logger }

// Write implements io.Writer. It is called with whole lines.
func (l *logWriter) Write(p []byte) (int, error) {
	l.log.Info("Releasing a workspace that is being deleted", "step", strings.TrimSpace(string(p)))
	return len(p), nil
}

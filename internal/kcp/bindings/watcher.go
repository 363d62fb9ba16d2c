package bindings

import (
	"context"
	"sync"
	"time"

	"k8s.io/klog/v2"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/kcp/export"
)

const (
	// PollInterval is the interval between polls.
	PollInterval = time.Minute
	// GracePeriod is how long a workspace must be missing from the polls before it counts as gone.
	GracePeriod = 5 * time.Minute
)

// State describes whether a workspace binds the export.
type State int

const (
	// Unknown means that the Watcher has not determined the state yet.
	Unknown State = iota
	// Bound means that the workspace binds the export.
	Bound
	// Gone means that the workspace no longer binds the export or does not exist.
	Gone
)

// Config configures a Watcher.
type Config struct {
	// Export is the client of the APIExport whose bindings are polled.
	Export *export.Client
	// Clock schedules the polls.
	Clock clock.WithTicker
	// Workspaces returns the workspaces that have objects on this server. Only these workspaces can
	// be reported as gone. The Watcher calls this function at the start of each poll.
	Workspaces func() []string
	// Changed is called after each poll for every workspace whose state changed. It must not block.
	Changed func(workspace string)
	// Observe, if set, is called after each poll. The argument bound counts the workspaces that are
	// known to bind the export. The argument gone counts the workspaces that are gone but still
	// have objects here. The last argument reports whether the poll was complete.
	Observe func(bound, gone int, complete bool)
}

// Watcher detects workspaces that were deleted or no longer bind the export. It is safe for
// concurrent use.
type Watcher struct {
	Config

	mu    sync.Mutex // guards known
	known map[string]*observation
}

// observation is what the polls have found for one workspace.
type observation struct {
	// The at field is the URL of the shard that last listed the workspace. It is empty if no shard
	// has listed the workspace.
	at string
	// absent is the time when the workspace was first found to be missing. That is the end time of
	// the first complete poll that did not list the workspace. The value is zero until such a poll,
	// and is reset when the workspace is listed again.
	absent time.Time
	gone   bool
}

func (s *observation) state() State {
	switch {
	case s == nil:
		return Unknown
	case s.gone:
		return Gone
	case s.at != "":
		return Bound
	}
	return Unknown
}

// New returns a Watcher. Call Run to start it.
func New(c Config) *Watcher { return &Watcher{Config: c, known: map[string]*observation{}} }

// State returns the last known state of a workspace.
func (w *Watcher) State(workspace string) State {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.known[workspace].state()
}

// Run polls every minute until ctx is canceled.
func (w *Watcher) Run(ctx context.Context) {
	ctx = klog.NewContext(ctx, klog.FromContext(ctx).WithValues("apiExport", w.Export.Export()))
	ticker := w.Clock.NewTicker(PollInterval)
	defer ticker.Stop()
	for {
		w.Poll(ctx)
		select {
		case <-ctx.Done():
			return
		case <-ticker.C():
		}
	}
}

// Poll lists the bindings once and updates the state of each workspace.
func (w *Watcher) Poll(ctx context.Context) {
	of := w.Workspaces()
	begin := w.Clock.Now()
	shown, missing := w.list(ctx)
	if ctx.Err() != nil {
		return
	}
	if missing != nil {
		klog.FromContext(ctx).Info("Failed to list all workspaces that bind the export, will retry; no further workspaces are "+
			"marked as gone until then", "err", missing)
	}
	changed := w.recordPoll(ctx, of, shown, begin, missing == nil)
	for _, ws := range changed {
		w.Changed(ws)
	}
}

// recordPoll stores the result of a poll and returns the workspaces whose state changed.
func (w *Watcher) recordPoll(ctx context.Context, of []string, shown map[string]string, begin time.Time, complete bool) (changed []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := map[string]State{}
	for ws, s := range w.known {
		before[ws] = s.state()
	}
	for ws, at := range shown {
		w.known[ws] = &observation{at: at}
	}
	hasObjects := map[string]bool{}
	for _, ws := range of {
		hasObjects[ws] = true
		if w.known[ws] == nil {
			w.known[ws] = &observation{}
		}
	}
	bound, gone := 0, 0
	for ws, s := range w.known {
		if complete && shown[ws] == "" {
			s.miss(begin, w.Clock.Now())
			if !hasObjects[ws] {
				delete(w.known, ws) // The workspace has no objects, so its state is not needed.
				continue
			}
		}
		is := s.state()
		if is != before[ws] {
			changed = append(changed, ws)
			if is == Gone || before[ws] == Gone {
				klog.FromContext(ctx).Info("Checked workspace binding", "workspace", ws, "gone", is == Gone)
			}
		}
		switch {
		case is == Gone && hasObjects[ws]:
			gone++
		case is == Bound:
			bound++
		}
	}
	if w.Observe != nil {
		w.Observe(bound, gone, complete)
	}
	return changed
}

// miss updates the observation after a complete poll that did not list the workspace. The arguments
// are the start and end times of the poll.
func (s *observation) miss(begin, end time.Time) {
	switch {
	case s.absent.IsZero():
		s.absent = end
	case begin.Sub(s.absent) >= GracePeriod:
		s.gone = true
	}
}

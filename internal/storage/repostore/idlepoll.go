package repostore

import (
	"context"
	"maps"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto/budget"
)

// An idle PDS announces a commit late, because the sequencer of the reference implementation sleeps
// for up to a second between checks. One replica therefore polls the heads of idle repositories,
// and updates their views immediately. Watchers then see an external edit before its event arrives.
// A repository is not polled while it produces events. Nothing is polled if LookRate is zero.

// idleAfter is how long a repository must produce no events before it is polled. A busy sequencer
// announces commits within milliseconds.
const idleAfter = 200 * time.Millisecond

// pollIdle polls the idle repositories in turn, LookRate times per second for each PDS host. It
// runs on the elected replica.
func (h *Hub) pollIdle(ctx context.Context) error {
	ticker := h.clock.NewTicker(time.Duration(float64(time.Second) / h.idlePollRate))
	defer ticker.Stop()
	turn := map[string]int{}
	var polls sync.Map // hosts with a poll in flight, so that a hanging host does not delay the others
	var hosts map[string][]*mount
	var found time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C():
		}
		if now := h.clock.Now(); now.Sub(found) >= hostsEvery {
			hosts, found = h.connectedByHost(), now
			maps.DeleteFunc(turn, func(host string, _ int) bool { return hosts[host] == nil })
		}
		for host, mounts := range hosts {
			m := mounts[turn[host]%len(mounts)]
			turn[host]++
			if h.mountNamed(m.Workspace, m.Name) != m {
				continue // The mount was replaced or removed.
			}
			if m.progress.QuietFor(h.clock.Now()) < idleAfter {
				continue
			}
			if _, running := polls.LoadOrStore(host, true); running {
				continue
			}
			h.wg.Go(func() {
				defer polls.Delete(host)
				h.pollHead(ctx, m)
			})
		}
	}
}

// hostsEvery is how often the list of mounts to poll is rebuilt. There may be thousands of mounts,
// so rebuilding the list for each poll would be too expensive.
const hostsEvery = time.Second

// connectedByHost returns the mounts whose event source is connected, grouped by PDS host.
func (h *Hub) connectedByHost() map[string][]*mount {
	hosts := map[string][]*mount{}
	for _, m := range h.allMounts() {
		if m.Access != AccessNone && m.Source != nil && m.Source.Connected() {
			hosts[m.Repo.Host()] = append(hosts[m.Repo.Host()], m)
		}
	}
	return hosts
}

// pollHead reads a repository's head and updates the repository's views. It does not return errors.
// The barrier and the ingest loop report PDS errors when they call the PDS themselves.
func (h *Hub) pollHead(ctx context.Context, m *mount) {
	head, err := m.latestHead(budget.Housekeeping(ctx))
	m.noteResponse(head.Rev, err)
	if err != nil || m.progress.Reached(head.Rev) {
		return
	}
	if err := m.reach(ctx, head.Rev, 0); err != nil && ctx.Err() == nil {
		klog.FromContext(ctx).V(2).Info("Failed to update stale views after polling the repository", "atprotorepo", klog.KRef(m.Workspace, m.Name), "err", err)
	}
}

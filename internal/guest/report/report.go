// Package report collects the facts of a [guest.Report] inside a guest.
package report

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// These files are in the state directory.
const (
	historyFile = "history.json"
	// runningFile contains Config.Start until the agent shuts down. Its removal works on a full disk.
	runningFile = "running"
)

// sampleInterval limits the error of the time of a kill.
const sampleInterval = time.Minute

// Config configures a Collector.
type Config struct {
	// State is the agent's state directory.
	State string
	// Start identifies this start of the guest. It stays the same if only the agent restarts.
	Start string
	// Disk is a path on the guest's disk. It is empty if the guest has no disk of its own.
	Disk string
	// Kills is a file with the line "oom_kill COUNT", which counts from the guest's start. It may be empty.
	Kills string
}

// history is what the guest remembers across restarts.
type history struct {
	// Kills is the count that was last read during the start that Start identifies.
	Start     string    `json:"start"`
	Kills     uint64    `json:"kills,omitempty"`
	KilledAt  time.Time `json:"killedAt,omitzero"`
	CrashedAt time.Time `json:"crashedAt,omitzero"`
}

// Collector produces the reports of a guest. It ignores errors of the disk, because a guest with a full or
// read-only disk must still start. It then remembers an event only until the agent exits. Only Run syncs, so that a
// busy disk delays neither a start nor a report.
type Collector struct {
	Config

	mu      sync.Mutex
	history history
}

// Begin marks the guest as running, and notices whether its previous run has crashed.
func Begin(config Config) *Collector {
	c := &Collector{Config: config}
	stored, _ := os.ReadFile(c.path(historyFile))
	_ = json.Unmarshal(stored, &c.history)
	if c.history.Start != c.Start {
		c.history.Start, c.history.Kills = c.Start, 0
	}
	if running, err := os.ReadFile(c.path(runningFile)); err == nil && string(running) != c.Start {
		c.history.CrashedAt = time.Now()
		_ = os.Remove(c.path(runningFile))
		c.save()
	}
	_ = atomicfile.WriteUnsynced(c.path(runningFile), []byte(c.Start), 0o600)
	return c
}

// End records that the guest, or only its agent, shuts down in order.
func (c *Collector) End() {
	c.sample()
	_ = os.Remove(c.path(runningFile))
}

// Run makes the mark of Begin survive a crash, and then dates the kills until ctx is canceled.
func (c *Collector) Run(ctx context.Context) {
	_, _ = atomicfile.Sync(c.path(runningFile)), atomicfile.Sync(c.State)
	for c.Kills != "" {
		select {
		case <-ctx.Done():
			return
		case <-time.After(sampleInterval):
			c.sample()
		}
	}
}

// Report returns the current report.
func (c *Collector) Report() guest.Report {
	h := c.sample()
	r := guest.Report{KilledAt: h.KilledAt, CrashedAt: h.CrashedAt}
	var disk unix.Statfs_t
	if c.Disk != "" && unix.Statfs(c.Disk, &disk) == nil {
		r.UsedBytes, r.FreeBytes = (disk.Blocks-disk.Bfree)*uint64(disk.Bsize), disk.Bavail*uint64(disk.Bsize)
		r.UsedInodes, r.FreeInodes = disk.Files-disk.Ffree, disk.Ffree
	}
	return r
}

// sample records any new kill, and returns the history.
func (c *Collector) sample() history {
	c.mu.Lock()
	defer c.mu.Unlock()
	counters, _ := os.ReadFile(c.Kills)
	for line := range strings.Lines(string(counters)) {
		value, found := strings.CutPrefix(strings.TrimSpace(line), "oom_kill ")
		if kills, _ := strconv.ParseUint(value, 10, 64); found && kills > c.history.Kills {
			c.history.Kills, c.history.KilledAt = kills, time.Now()
			c.save()
		}
	}
	return c.history
}

func (c *Collector) save() {
	if encoded, err := json.Marshal(c.history); err == nil {
		_ = atomicfile.WriteUnsynced(c.path(historyFile), encoded, 0o600)
	}
}

func (c *Collector) path(name string) string { return filepath.Join(c.State, name) }

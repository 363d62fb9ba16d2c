package supervisor

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// These are the codes of the warnings.
const codeDiskAlmostFull, codeOutOfMemory = "HostDiskAlmostFull", "HostOutOfMemory"

const (
	// The volume is almost full when less than a fifth of it, and less than maxWarningBytes, is free.
	warningFraction, maxWarningBytes = 5, 10 << 30
	// On a small volume, a new guest requires only an eighth of it.
	newGuestFraction = 8
	// shortagesFile contains a memoryHistory.
	shortagesFile = "memory-shortages.json"
	// memoryWarningTime is how long a shortage of memory is reported.
	memoryWarningTime = 24 * time.Hour
)

// hasAvailable reports whether the guests can still write some bytes. Kept disks count as free, because they give way.
func (p *Provider) hasAvailable(ctx context.Context, space freespace.Space, bytes int64) bool {
	return space.Free >= bytes || space.Free+p.keptBytes(ctx) >= bytes
}

func (p *Provider) keptBytes(ctx context.Context) (bytes int64) {
	entries, _, _ := p.listKept(ctx) // A disk that cannot be read does not count.
	for _, e := range entries {
		bytes += e.bytes.Load()
	}
	return bytes
}

// FreeBytes returns how much the guests can write until the volume is full. It is known only if they would then be paused.
func (p *Provider) FreeBytes(ctx context.Context) (bytes int64, known bool) {
	space, err := p.config.space(p.config.Dir)
	if _, pauses := p.kind.(Pauser); !pauses || err != nil {
		return 0, false
	}
	return max(0, space.Free+p.keptBytes(ctx)-reserve(space)), true
}

// admissionProblem returns a problem if one more guest would fill the volume, whatever the offer's capacity allows.
func (p *Provider) admissionProblem(ctx context.Context) *provider.Problem {
	k, pauses := p.kind.(Pauser)
	space, err := p.config.space(p.config.Dir)
	if !pauses || err != nil {
		return nil //nolint:nilerr // volumeProblem reports a missing volume
	}
	required := reserve(space) + min(k.NewGuestBytes(), space.Total/newGuestFraction)
	if p.hasAvailable(ctx, space, required) {
		return nil
	}
	if k, ok := p.kind.(Reclaimer); ok && k.Reclaim() {
		if space, _ = p.config.space(p.config.Dir); p.hasAvailable(ctx, space, required) {
			return nil
		}
	}
	return &provider.Problem{Code: provider.CodeHostDiskFull, Message: fmt.Sprintf(
		"the volume of %s has no room for another guest: delete files on the host or in its guests, or enlarge it, until %d MiB are available", p.config.Dir, required>>20+1)}
}

// DiskWarning returns a problem well before kept disks are deleted or guests are paused, or nil. Its message does not
// change with the free space.
func (p *Provider) DiskWarning(ctx context.Context) *provider.Problem {
	space, err := p.config.space(p.config.Dir)
	if _, pauses := p.kind.(Pauser); !pauses || err != nil {
		return nil //nolint:nilerr // Health reports a missing volume
	}
	limit := min(space.Total/warningFraction, maxWarningBytes)
	enough := limit + limit/10 // The margin keeps the warning from coming and going.
	if p.lowOnDisk.Load() {
		limit = enough
	}
	low := space.Free < limit
	if p.lowOnDisk.Store(low); !low {
		return nil
	}
	effect := "all guests are paused when it is full"
	if p.hasAvailable(ctx, space, enough) {
		effect = "the kept disks of ended guests are deleted early when it is full"
	}
	return &provider.Problem{Code: codeDiskAlmostFull, Message: fmt.Sprintf("the volume of %s is almost full, and %s: "+
		"delete files on the host or in its guests, or enlarge it, until %d MiB are available", p.config.Dir, effect, enough>>20+1)}
}

// memoryHistory dates the kernel's counter, which a boot resets.
type memoryHistory struct {
	Count int64     `json:"count"`
	At    time.Time `json:"at,omitzero"`
}

// MemoryWarning returns a problem for a day after the guests have together run out of memory, and otherwise nil.
func (p *Provider) MemoryWarning() *provider.Problem {
	k, shares := p.kind.(MemorySharer)
	if !shares {
		return nil
	}
	var h memoryHistory
	path, now := filepath.Join(p.config.Dir, shortagesFile), p.config.Clock.Now()
	stored, _ := os.ReadFile(path) // Without the file, every shortage is new.
	_ = json.Unmarshal(stored, &h)
	if count := k.MemoryShortages(); count != h.Count {
		if h.Count = count; count > 0 {
			h.At = now
		}
		_ = atomicfile.WriteJSON(path, h, 0o600) // The next call tries again.
	}
	if now.Sub(h.At) >= memoryWarningTime {
		return nil
	}
	return &provider.Problem{Code: codeOutOfMemory, Message: "the guests have together used up the host's memory within the last day, " +
		"so the kernel has killed a process in one of them: stop a guest, make one use less memory, or add memory to the host"}
}

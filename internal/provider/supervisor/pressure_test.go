package supervisor

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/util/freespace"
)

// sharingKind is a Kind whose guests share the host's disk and memory.
type sharingKind struct {
	Kind
	shortages int64
}

func (*sharingKind) NewGuestBytes() int64        { return 2 << 30 }
func (k *sharingKind) MemoryShortages() int64    { return k.shortages }
func (*sharingKind) Check(context.Context) error { return nil }

func TestTheWarningComesBeforeTheRefusalAndThePause(t *testing.T) {
	space, reserveFile := freespace.Space{Total: 40 << 30}, filepath.Join(t.TempDir(), "reserve")
	require.NoError(t, os.WriteFile(reserveFile, nil, 0o600))
	p, err := New(&sharingKind{}, Config{
		Dir: t.TempDir(), Agent: "unused", ReserveFile: reserveFile, space: func(string) (freespace.Space, error) { return space, nil },
		shortage: func(string) (int64, error) { return reserve(space) - space.Free, nil },
	})
	require.NoError(t, err)
	defer p.Close() //nolint:errcheck // it has no guests
	for _, step := range []struct {
		freeMiB  int64
		warns    bool
		problems string
	}{{8500, false, `^\[\]$`}, {8000, true, `^\[\]$`}, {3000, true, "no room for another guest"}, {400, true, "sudo rm .*/reserve"}, {8500, true, `^\[\]$`}, {9100, false, `^\[\]$`}} {
		space.Free = step.freeMiB << 20
		require.Equal(t, step.warns, p.DiskWarning(t.Context()) != nil, step)
		require.Regexp(t, step.problems, fmt.Sprint(p.Health(t.Context(), nil)), step)
		free, _ := p.FreeBytes(t.Context())
		require.Equal(t, max(0, step.freeMiB-1024), free>>20)
	}
}

func TestAShortageOfMemoryIsReportedForADay(t *testing.T) {
	dir, clock := t.TempDir(), clocktesting.NewFakePassiveClock(time.Now())
	for _, step := range []struct {
		after   time.Duration
		counter int64 // A boot resets it.
		warns   bool
	}{{0, 0, false}, {time.Hour, 2, true}, {23 * time.Hour, 2, true}, {time.Hour, 2, false}, {0, 3, true}, {time.Hour, 0, true}, {23 * time.Hour, 0, false}, {0, 1, true}} {
		clock.SetTime(clock.Now().Add(step.after))
		p, err := New(&sharingKind{shortages: step.counter}, Config{Dir: dir, Agent: "unused", Clock: clock})
		require.NoError(t, err)
		require.Equal(t, step.warns, p.MemoryWarning() != nil, step)
		require.NoError(t, p.Close())
	}
}

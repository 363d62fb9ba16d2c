//go:build linux

package agent

import (
	"os"
	"path/filepath"
	"testing"

	"socialweb.computer/infra-apiserver/internal/guest"
)

func TestOnlyNewBootDiscardsPowerOff(t *testing.T) {
	state := t.TempDir()
	for _, step := range []struct {
		boot      int64
		discarded bool
	}{{0, false}, {1, true}, {1, false}, {2, true}} {
		if err := os.WriteFile(filepath.Join(state, guest.EndFile), []byte(`{"reason":"poweroff"}`), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := BeginBoot(state, &Seed{Boot: step.boot}); err != nil {
			t.Fatal(err)
		}
		if _, err := guest.ReadEnd(state); (err != nil) != step.discarded {
			t.Errorf("boot %d: reading the power-off returned %v, want discarded=%t", step.boot, err, step.discarded)
		}
	}
}

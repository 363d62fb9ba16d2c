package vm

import (
	"encoding/json"
	"fmt"
	"io"
)

// monitor QEMU (QMP) until it ends, and tell whether the machine has powered itself off:
// its end by a signal, or of QEMU itself, is another.
func monitor(conn io.ReadWriter) (poweredOff bool, err error) {
	if _, err := io.WriteString(conn, `{"execute":"qmp_capabilities"}`); err != nil {
		return false, fmt.Errorf("monitor: %w", err)
	}
	for events := json.NewDecoder(conn); ; {
		var e struct {
			Event string
			Data  struct{ Reason string }
		}
		if events.Decode(&e) != nil {
			return poweredOff, nil //nolint:nilerr // it ends with QEMU
		}
		if e.Event == "SHUTDOWN" {
			poweredOff = e.Data.Reason == "guest-shutdown"
		}
	}
}

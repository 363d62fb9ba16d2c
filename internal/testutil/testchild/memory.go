package testchild

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// RSS returns the resident memory of the process, in bytes.
func (p *Process) RSS(t testing.TB) int64 {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(status), "VmRSS:")
	var kib int64
	if _, err := fmt.Sscan(rest, &kib); err != nil {
		t.Fatalf("VmRSS of %s: %v", p.name, err)
	}
	return kib << 10
}

package testbinary

import (
	"os"
	"syscall"
	"time"
)

// shutdownTimeout is how long SaveCoverage lets a program shut down.
const shutdownTimeout = 10 * time.Second

// CoverageDir returns the directory in which `make coverage` collects the results. It is empty in other runs.
func CoverageDir() string { return os.Getenv("GOCOVERDIR") }

// CoverageVariable returns the assignment that a program requires if it does not inherit the test's environment.
func CoverageVariable() string { return "GOCOVERDIR=" + CoverageDir() }

// SaveCoverage shuts a program down if coverage is measured, because a killed program saves none. Call it
// before a cleanup kills the program. The function wait must return when the program has exited.
func SaveCoverage(p *os.Process, wait func()) {
	if CoverageDir() != "" && p.Signal(syscall.SIGTERM) == nil {
		defer time.AfterFunc(shutdownTimeout, func() { _ = p.Kill() }).Stop()
		wait()
	}
}

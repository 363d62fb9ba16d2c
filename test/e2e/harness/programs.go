package harness

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
)

// Run starts a program from bin/ and kills it when the test ends. Log(name) returns its output.
func (p *Plane) Run(t testing.TB, name, program string, args ...string) *testchild.Process {
	t.Helper()
	proc, err := p.start(name, program, args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proc.Kill)
	return proc
}

// start starts a program from bin/. Plane.Stop kills the program if it is still running.
func (p *Plane) start(name, binary string, args ...string) (*testchild.Process, error) {
	proc, err := p.spawner.Start(name, p.file(name+".log"), p.binary(binary), args)
	if err == nil {
		p.mu.Lock()
		p.started = append(p.started, proc)
		p.mu.Unlock()
	}
	return proc, err
}

// KubernetesDirEnv is the name of an environment variable. Set the variable to a directory that
// contains another version of kube-apiserver and kube-controller-manager. The other programs always
// come from bin/.
const KubernetesDirEnv = "TEST_KUBERNETES_DIR"

func (p *Plane) binary(name string) string {
	if dir := os.Getenv(KubernetesDirEnv); dir != "" && (name == "kube-apiserver" || name == "kube-controller-manager") {
		return filepath.Join(dir, name)
	}
	return filepath.Join(p.root, "bin", name)
}

// Log returns the output of a process, including the output from before any restart. The name is
// "etcd", "kube-apiserver", "kube-controller-manager" or the name of a Replica.
func (p *Plane) Log(t testing.TB, name string) string {
	t.Helper()
	b, err := os.ReadFile(p.file(name + ".log"))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// Mark returns the current length of a log, for use with LogSince.
func (p *Plane) Mark(t testing.TB, name string) int {
	t.Helper()
	return len(p.Log(t, name))
}

// LogSince returns the lines that were logged after a mark.
func (p *Plane) LogSince(t testing.TB, name string, mark int) []string {
	t.Helper()
	return strings.Split(strings.TrimSpace(p.Log(t, name)[mark:]), "\n")
}

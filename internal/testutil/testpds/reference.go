package testpds

import (
	"bufio"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/internal/testutil/testneed"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
)

const (
	// referenceDir is the npm project of the reference PDS, below the module's root.
	referenceDir = "test/pds"
	// installAdvice explains how to install the reference PDS.
	installAdvice = "Install Node 20 or later with npm, and run: make reference-pds"
	// startTimeout is how long the reference PDS may take to start. It normally takes 4 to 17 s,
	// but can take minutes with many accounts on a busy machine. If the PDS exits early, that is
	// detected without waiting for the timeout.
	startTimeout = 10 * time.Minute
	// stopTimeout is how long SIGTERM may take before SIGKILL follows.
	stopTimeout = 10 * time.Second
)

// StartReference starts the reference PDS (npm @atproto/pds, see test/pds) and an in-process
// did:plc directory. Both listen on loopback. StartReference waits until the PDS responds, and
// ends the test if the PDS is not installed. The PDS is stopped when the test ends. The data,
// accounts and keys in DataDir survive a restart, even after Kill.
func StartReference(t testing.TB, o Options) *Server {
	t.Helper()
	NeedReference(t)
	if o.DataDir == "" {
		o.DataDir = t.TempDir()
	}
	s, err := OpenReference(o)
	if err != nil {
		t.Fatalf("reference PDS: %v", err)
	}
	t.Cleanup(s.Stop)
	return s
}

// NeedReference ends the test if the reference PDS is not installed. Call it before you use a shared
// fixture that starts the PDS, because a fixture cannot skip a test.
func NeedReference(t testing.TB) {
	t.Helper()
	dir, err := referencePath()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(nodePath(dir)); err != nil {
		testneed.Missing(t, "the reference PDS", installAdvice)
	}
}

// nodePath returns the path of the Node program that the npm project in dir pins for this machine.
func nodePath(dir string) string {
	arch := runtime.GOARCH
	if arch == "amd64" {
		arch = "x64"
	}
	return filepath.Join(dir, "node_modules", "node-linux-"+arch, "bin", "node")
}

// OpenReference is like StartReference, for a PDS that outlives a test. The caller must set DataDir
// and call Stop. If the PDS is not installed or does not start, OpenReference returns an error and
// leaves no process running.
func OpenReference(o Options) (*Server, error) {
	dir, err := referencePath()
	if err != nil {
		return nil, err
	}
	node := nodePath(dir)
	if _, err := os.Stat(node); err != nil {
		return nil, fmt.Errorf("not installed (%w). %s", err, installAdvice)
	}
	ports, err := o.ports()
	if err != nil {
		return nil, err
	}
	p := &process{done: make(chan struct{})}
	p.cmd = exec.Command(node, append(o.args(), ports...)...)
	p.cmd.Dir = dir
	p.cmd.Env = environment(isBenchmarking())
	p.cmd.Stderr = &p.stderr
	stdin, err := p.cmd.StdinPipe() // the child exits when this pipe closes with the test process
	if err != nil {
		return nil, err
	}
	stdout, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	ready := make(chan []byte, 1)
	go p.run(stdin, stdout, ready)

	var line []byte
	select {
	case line = <-ready:
	case <-time.After(startTimeout):
		p.kill()
	}
	if line == nil {
		<-p.done
		return nil, fmt.Errorf("it did not start: %s", p.stderr.String())
	}
	s, err := parseReady(line, o)
	if err == nil {
		err = waitHealthy(s.URL)
	}
	if err != nil {
		p.stop()
		return nil, err
	}
	s.Stop, s.Kill = p.stop, p.kill
	return s, nil
}

// environment returns the environment of the reference PDS. The PDS calls fsync on its only thread
// for every write, so a busy disk delays all requests until they time out. Without fsync, the data
// still survives SIGKILL.
func environment(fsync bool) []string {
	return append(os.Environ(), "NODE_NO_WARNINGS=1", "SQLITE_FSYNC="+strconv.FormatBool(fsync))
}

// isBenchmarking reports whether this process runs benchmarks. They measure a PDS that calls fsync,
// as a deployed one does.
func isBenchmarking() bool {
	pattern := flag.Lookup("test.bench")
	return pattern != nil && pattern.Value.String() != ""
}

// args returns the arguments for start-pds.mjs.
func (o Options) args() []string {
	args := []string{"start-pds.mjs", "--watch-stdin", "--data", o.DataDir, "--accounts", strings.Join(o.accounts(), ",")}
	if o.RateLimits {
		args = append(args, "--rate-limits")
	}
	if o.Entryway {
		args = append(args, "--entryway")
	}
	if o.MaxBuffer != 0 {
		args = append(args, "--max-buffer", strconv.Itoa(o.MaxBuffer))
	}
	if o.Backfill != 0 {
		args = append(args, "--backfill-ms", strconv.FormatInt(o.Backfill.Milliseconds(), 10))
	}
	if o.PLCURL != "" {
		args = append(args, "--plc-url", o.PLCURL)
	}
	if o.PublicURL != "" {
		args = append(args, "--public-url", o.PublicURL)
	}
	return args
}

// ports returns the arguments that set the ports of the PDS and of its did:plc directory. If
// DataDir has no saved ports yet, the method reserves new ports for this process. The reservation
// keeps the ports free until the PDS restarts.
func (o Options) ports() ([]string, error) {
	var args []string
	if o.Port != 0 {
		args = append(args, "--port", strconv.Itoa(o.Port))
	}
	if o.PLCPort != 0 {
		args = append(args, "--plc-port", strconv.Itoa(o.PLCPort))
	}
	if _, err := os.Stat(filepath.Join(o.DataDir, "state.json")); err == nil {
		return args, nil
	}
	for _, name := range []string{"--port", "--plc-port"} {
		if slices.Contains(args, name) || name == "--plc-port" && o.PLCURL != "" {
			continue
		}
		free, err := testport.Free()
		if err != nil {
			return nil, err
		}
		_, port, err := net.SplitHostPort(free)
		if err != nil {
			return nil, err
		}
		args = append(args, name, port)
	}
	return args, nil
}

// accounts returns the names of the accounts to create. The default is alice.
func (o Options) accounts() []string {
	if len(o.Accounts) == 0 {
		return []string{"alice"}
	}
	return o.Accounts
}

// parseReady reads the line that start-pds.mjs prints once it serves.
func parseReady(line []byte, o Options) (*Server, error) {
	var ready struct {
		PDSURL        string `json:"pdsUrl"`
		PLCURL        string `json:"plcUrl"`
		EntrywayURL   string `json:"entrywayUrl"`
		AdminPassword string `json:"adminPassword"`
		Accounts      []struct {
			Handle, DID, Password string
		}
	}
	if err := json.Unmarshal(line, &ready); err != nil {
		return nil, fmt.Errorf("ready line: %w", err)
	}
	u, err := url.Parse(ready.PDSURL)
	if err != nil {
		return nil, fmt.Errorf("ready line: %w", err)
	}
	port, err := strconv.Atoi(u.Port())
	if err != nil {
		return nil, fmt.Errorf("ready line: %w", err)
	}
	s := &Server{
		URL: ready.PDSURL, PLCURL: ready.PLCURL, EntrywayURL: ready.EntrywayURL, AdminPassword: ready.AdminPassword,
		DataDir: o.DataDir, Port: port,
	}
	for _, name := range o.accounts() {
		for _, a := range ready.Accounts {
			if a.Handle == name+".test" {
				s.Accounts = append(s.Accounts, Account{Handle: a.Handle, DID: a.DID, Password: a.Password})
			}
		}
	}
	if len(s.Accounts) != len(o.accounts()) {
		return nil, fmt.Errorf("ready line names %d of %d accounts", len(s.Accounts), len(o.accounts()))
	}
	return s, nil
}

// waitHealthy waits until the PDS answers its health check.
func waitHealthy(base string) error {
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	var last error
	for deadline := time.Now().Add(startTimeout); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		resp, err := client.Get(base + "/xrpc/_health")
		if err != nil {
			last = err
			continue
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode == http.StatusOK {
			return nil
		}
		last = fmt.Errorf("health check answers %s", resp.Status)
	}
	return fmt.Errorf("it does not serve: %w", last)
}

// referencePath finds test/pds by searching upwards from the test's directory.
func referencePath() (string, error) {
	root, err := testkubectl.ModuleRoot()
	if err != nil {
		return "", err
	}
	return filepath.Join(root, filepath.FromSlash(referenceDir)), nil
}

// process is the child process of the reference PDS. The run method reaps it.
type process struct {
	cmd    *exec.Cmd
	stderr bytes.Buffer
	done   chan struct{}
	once   sync.Once
}

// run sends the child's first line of output on the channel "ready". It sends nil if the child
// exits without output. It then discards the remaining output and reaps the child.
func (p *process) run(stdin io.WriteCloser, stdout io.Reader, ready chan<- []byte) {
	defer close(p.done)
	r := bufio.NewReader(stdout)
	line, err := r.ReadBytes('\n')
	if err != nil {
		line = nil
	}
	ready <- line
	_, _ = io.Copy(io.Discard, r)
	_ = p.cmd.Wait() // either it was stopped, or its stderr explains the exit
	_ = stdin.Close()
}

// stop sends SIGTERM to the child, kills it after stopTimeout, and waits until it is reaped.
func (p *process) stop() {
	p.once.Do(func() {
		_ = p.cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-p.done:
		case <-time.After(stopTimeout):
			_ = p.cmd.Process.Kill()
		}
	})
	<-p.done
}

// kill ends the child with SIGKILL and waits until it is reaped.
func (p *process) kill() {
	p.once.Do(func() { _ = p.cmd.Process.Kill() })
	<-p.done
}

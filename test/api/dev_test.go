package api

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
)

// binary builds the server once and returns its path.
var binary = sync.OnceValues(func() (string, error) {
	path := filepath.Join(shared.dir, "infra-apiserver")
	cmd := exec.Command("go", "build", fmt.Sprint("-cover=", testing.CoverMode() != ""), "-ldflags", "-s -w", "-o", path, "../../cmd/infra-apiserver")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build: %w: %s", err, out)
	}
	return path, nil
})

// devProcess is a running `infra-apiserver dev`.
type devProcess struct {
	*server
	cmd    *exec.Cmd
	stdout *testbinary.Buffer
	stderr *testbinary.Buffer
	read   chan struct{} // closed at the end of stdout
}

// devCommand returns the dev command without starting it.
func devCommand(ctx context.Context, t *testing.T, dir string, args ...string) *exec.Cmd {
	t.Helper()
	testbinary.DependOn(t, "../../cmd/infra-apiserver")
	bin, err := binary()
	if err != nil {
		t.Fatal(err)
	}
	return exec.CommandContext(ctx, bin, append([]string{"dev", "--data-dir", dir, "--secure-port", "0", "--pds-port", "0"}, args...)...)
}

// startDev starts the dev server and waits for its "ready" line.
func startDev(t *testing.T, dir string, args ...string) *devProcess {
	t.Helper()
	p := &devProcess{cmd: devCommand(context.Background(), t, dir, args...), stdout: &testbinary.Buffer{}, stderr: &testbinary.Buffer{}, read: make(chan struct{})}
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	p.cmd.Stderr = p.stderr
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if p.cmd.ProcessState == nil {
			p.stopWith(syscall.SIGKILL)
		}
	})
	ready := make(chan struct{})
	go func() {
		defer close(p.read)
		lines, once := bufio.NewScanner(out), sync.Once{}
		for lines.Scan() {
			fmt.Fprintln(p.stdout, lines.Text())
			if strings.HasPrefix(lines.Text(), "ready ") {
				once.Do(func() { close(ready) })
			}
		}
	}()
	select {
	case <-ready:
	case <-p.read:
		t.Fatalf("dev exited: %s%s", p.stdout.Bytes(), p.stderr.Bytes())
	}
	config, err := clientcmd.BuildConfigFromFlags("", filepath.Join(dir, "admin.kubeconfig"))
	if err != nil {
		t.Fatal(err)
	}
	config.QPS = -1
	p.server = &server{config: config, creds: t.TempDir()}
	if p.http, err = rest.HTTPClientFor(config); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.http.CloseIdleConnections)
	clients, err := versioned.NewForConfigAndClient(config, p.http)
	if err != nil {
		t.Fatal(err)
	}
	p.client = clients.SocialwebV1alpha1()
	return p
}

// stopWith sends a signal and returns the exit state of the process.
func (p *devProcess) stopWith(s os.Signal) *os.ProcessState {
	_ = p.cmd.Process.Signal(s)
	<-p.read
	_ = p.cmd.Wait() // ProcessState contains the result.
	return p.cmd.ProcessState
}

// devAccount logs in to the account in pds.json.
func devAccount(t *testing.T, dir string) *account {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, "pds.json"))
	if err != nil {
		t.Fatal(err)
	}
	var info struct{ URL, DID, Handle, PasswordFile string }
	if err := json.Unmarshal(b, &info); err != nil {
		t.Fatal(err)
	}
	password, err := os.ReadFile(info.PasswordFile)
	if err != nil {
		t.Fatal(err)
	}
	a := &account{
		Account: testpds.Account{DID: info.DID, Handle: info.Handle, Password: strings.TrimSpace(string(password))},
		pds:     &testpds.Server{URL: info.URL},
	}
	registerSecret(a.Password)
	a.login(t)
	return a
}

// uids returns the UIDs of all Infras by name.
func (s *server) uids(t *testing.T) map[string]types.UID {
	t.Helper()
	l, err := s.client.Infras().List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]types.UID{}
	for _, i := range l.Items {
		out[i.Name] = i.UID
	}
	return out
}

// TestDevLifecycle checks that:
//   - The dev server's files are private to the user.
//   - Two processes cannot share a data directory.
//   - All acknowledged writes survive a SIGKILL during writes.
//   - One Ctrl-C stops the server cleanly.
//   - The output and the log contain no secrets.
func TestDevLifecycle(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	p := startDev(t, dir)
	a := devAccount(t, dir)
	p.create(t, newInfra("first", "x"))
	a.put(t, "second", infraRecord("x"))
	p.checkDevNames(t, a, "first", "second")
	checkPrivateFiles(t, dir)

	out, err := devCommand(t.Context(), t, dir).CombinedOutput()
	if err == nil || contains(string(out), dir, "--data-dir", fmt.Sprint(p.cmd.Process.Pid)) != nil {
		t.Errorf("second process on the same directory: got %v %s, want an error naming the directory and the first process", err, out)
	}
	p.checkDevNames(t, a, "first", "second")

	acknowledged := p.killWhileWriting(t)
	if len(acknowledged) == 0 {
		t.Fatal("nothing was acknowledged before the kill")
	}
	p = startDev(t, dir)
	a = devAccount(t, dir)
	now := p.uids(t)
	for name, uid := range acknowledged {
		if now[name] != uid {
			t.Errorf("%s: acknowledged with UID %s, but has UID %q after the restart", name, uid, now[name])
		}
	}
	e := &env{server: p.server, account: a}
	waitFor(t, "objects and records agree", func() error { return e.compareWithRecords(t) })

	if state := p.stopWith(os.Interrupt); state.ExitCode() != 0 {
		t.Errorf("Ctrl-C: %v: %s", state, p.stderr.Bytes())
	}
	again := startDev(t, dir)
	if uids := again.uids(t); len(uids) != len(now) || uids["first"] != now["first"] {
		t.Errorf("UIDs after a clean shutdown = %v, want %v", uids, now)
	}
	if state := again.stopWith(syscall.SIGTERM); state.ExitCode() != 0 {
		t.Errorf("SIGTERM: %v: %s", state, again.stderr.Bytes())
	}
	log, err := os.ReadFile(filepath.Join(dir, "server.log"))
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range [][]byte{log, p.stdout.Bytes(), p.stderr.Bytes(), again.stdout.Bytes(), again.stderr.Bytes()} {
		if bytes.Contains(text, []byte(a.Password)) || bytes.Contains(text, []byte("Bearer ey")) {
			t.Errorf("the output contains a secret: %s", text)
		}
	}
}

func (p *devProcess) checkDevNames(t *testing.T, a *account, names ...string) {
	t.Helper()
	(&env{server: p.server, account: a}).checkNames(t, "dev", names...)
}

// checkPrivateFiles checks that only the current user can read the files in dir.
func checkPrivateFiles(t *testing.T, dir string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.Type()&fs.ModeSocket != 0 {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return nil //nolint:nilerr // etcd may have deleted the file
		}
		// Only the top level is checked, because a private directory protects its contents.
		top := filepath.Dir(path) == dir || path == dir
		if top && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v, want no access for other users", path, info.Mode())
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// killWhileWriting kills the dev server during concurrent create requests. It returns the UIDs from
// the requests that succeeded.
func (p *devProcess) killWhileWriting(t *testing.T) map[string]types.UID {
	t.Helper()
	var (
		mu    sync.Mutex
		acked = map[string]types.UID{}
		wg    sync.WaitGroup
	)
	enough := make(chan struct{})
	for w := range 4 {
		wg.Go(func() {
			for i := 0; ; i++ {
				obj := newInfra(fmt.Sprintf("w%d-%d", w, i), "x")
				made, err := p.client.Infras().Create(t.Context(), obj, metav1.CreateOptions{})
				var status apierrors.APIStatus
				if errors.As(err, &status) {
					continue // not acknowledged
				} else if err != nil {
					return // The server was killed.
				}
				mu.Lock()
				if acked[made.Name] = made.UID; len(acked) == 40 {
					close(enough)
				}
				mu.Unlock()
			}
		})
	}
	<-enough
	p.stopWith(syscall.SIGKILL)
	wg.Wait()
	return acked
}

// The dev server can use an account on an external PDS instead of its embedded PDS.
func TestDevWithExternalPDS(t *testing.T) {
	t.Parallel()
	a := onSelected(t, "alice")[0]
	a.put(t, "theirs", infraRecord("x"))
	dir := t.TempDir()
	password := filepath.Join(dir, "password")
	if err := os.WriteFile(password, []byte(a.Password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"--pds", a.pds.URL, "--identifier", a.DID, "--password-file", password}
	data := filepath.Join(dir, "data")
	p := startDev(t, data, args...)
	p.create(t, newInfra("ours", "x"))
	if value, _ := a.get(t, "ours"); value["description"] != "x" {
		t.Errorf("record = %v, want description x", value)
	}
	p.checkDevNames(t, a, "ours", "theirs")
	uids := p.uids(t)
	if state := p.stopWith(os.Interrupt); state.ExitCode() != 0 {
		t.Errorf("Ctrl-C: %v: %s", state, p.stderr.Bytes())
	}
	again := startDev(t, data, args...)
	if got := again.uids(t); got["ours"] != uids["ours"] || got["theirs"] != uids["theirs"] {
		t.Errorf("UIDs after a restart = %v, want %v", got, uids)
	}
}

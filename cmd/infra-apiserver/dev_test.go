package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testinfra"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

const infraCollection = "computer.socialweb.infra"

// process is a running dev server.
type process struct {
	cmd            *exec.Cmd
	stdout, stderr testbinary.Buffer
	infras         typed.InfraInterface
}

func devCommand(t *testing.T, dir string, args ...string) *exec.Cmd {
	t.Helper()
	return command(t.Context(), append([]string{"dev", "--data-dir", dir, "--secure-port", "0", "--pds-port", "0"}, args...)...)
}

// startDev runs the dev command in a separate process and waits until the server is ready.
func startDev(t *testing.T, dir string, args ...string) *process {
	t.Helper()
	p := &process{cmd: devCommand(t, dir, args...)}
	p.cmd.Stdout, p.cmd.Stderr = &p.stdout, &p.stderr
	require.NoError(t, p.cmd.Start())
	t.Cleanup(func() { _ = p.cmd.Wait() }) // The end of the test's context has killed the process.
	testwait.Until(t, "the line ready", func() error {
		if !strings.Contains(p.stdout.String(), "\nready ") {
			return fmt.Errorf("the output is %s%s", &p.stdout, &p.stderr)
		}
		return nil
	})
	require.Regexp(t, `(?s)\ncontroller .*\nready `, p.stdout.String())
	config, err := clientcmd.BuildConfigFromFlags("", filepath.Join(dir, "admin.kubeconfig"))
	require.NoError(t, err)
	config.QPS = -1
	p.infras = typed.NewForConfigOrDie(config).Infras()
	return p
}

func (p *process) end(t *testing.T, s os.Signal) *os.ProcessState {
	t.Helper()
	require.NoError(t, p.cmd.Process.Signal(s))
	_ = p.cmd.Wait() // The caller checks ProcessState.
	return p.cmd.ProcessState
}

// uids returns the UIDs of all Infras by name.
func (p *process) uids(t *testing.T) map[string]types.UID {
	t.Helper()
	list, err := p.infras.List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	uids := map[string]types.UID{}
	for _, infra := range list.Items {
		uids[infra.Name] = infra.UID
	}
	return uids
}

// writeBothWays creates one Infra through the API and one at the PDS, and checks that each side sees both.
func (p *process) writeBothWays(t *testing.T, account *testpds.Client) {
	t.Helper()
	_, err := p.infras.Create(t.Context(), testinfra.New("ours", "written by the API"), metav1.CreateOptions{})
	require.NoError(t, err)
	record, err := account.Get(t.Context(), infraCollection, "ours")
	require.NoError(t, err)
	require.Equal(t, "written by the API", record.Value["description"])
	delete(record.Value, "status")
	account.Put(t, infraCollection, "theirs", record.Value)
	require.Equal(t, []string{"ours", "theirs"}, slices.Sorted(maps.Keys(p.uids(t))))
}

// killWhileWriting kills the server during concurrent requests, and returns the UIDs of the Infras that it has acknowledged.
func (p *process) killWhileWriting(t *testing.T) map[string]types.UID {
	t.Helper()
	var (
		mu      sync.Mutex
		writers sync.WaitGroup
	)
	acknowledged, enough := map[string]types.UID{}, make(chan struct{})
	for writer := range 4 {
		writers.Go(func() {
			for i := 0; ; i++ {
				made, err := p.infras.Create(t.Context(), testinfra.New(fmt.Sprintf("w%d-%d", writer, i), "x"), metav1.CreateOptions{})
				if _, refused := errors.AsType[*apierrors.StatusError](err); refused {
					continue
				} else if err != nil {
					return // The server was killed.
				}
				mu.Lock()
				if acknowledged[made.Name] = made.UID; len(acknowledged) == 40 {
					close(enough)
				}
				mu.Unlock()
			}
		})
	}
	<-enough
	require.False(t, p.end(t, syscall.SIGKILL).Exited())
	writers.Wait()
	return acknowledged
}

// compareWithRecords returns an error unless the Infras and the account's records have the same CIDs and descriptions.
func (p *process) compareWithRecords(t *testing.T, account *testpds.Client) error {
	t.Helper()
	list, err := p.infras.List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	var page struct{ Records []testpds.Record }
	query := url.Values{"repo": {account.DID}, "collection": {infraCollection}, "limit": {"100"}}
	require.NoError(t, account.Query(t.Context(), "com.atproto.repo.listRecords", query, &page))
	objects, records := map[string][2]any{}, map[string][2]any{}
	for _, infra := range list.Items {
		if record := infra.Status.Record; record != nil {
			objects[account.URI(infraCollection, infra.Name)] = [2]any{record.CID, infra.Spec.Description}
		}
	}
	for _, record := range page.Records {
		records[record.URI] = [2]any{record.CID, record.Value["description"]}
	}
	if len(objects) != len(list.Items) || !maps.Equal(objects, records) {
		return fmt.Errorf("%d Infras show %v, but the records are %v", len(list.Items), objects, records)
	}
	return nil
}

// devAccount returns a client for the account in pds.json.
func devAccount(t *testing.T, dir string) *testpds.Client {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "pds.json"))
	require.NoError(t, err)
	var info struct{ URL, DID, PasswordFile string }
	require.NoError(t, json.Unmarshal(text, &info))
	password, err := os.ReadFile(info.PasswordFile)
	require.NoError(t, err)
	account := testpds.Account{DID: info.DID, Handle: "dev", Password: strings.TrimSpace(string(password))}
	return (&testpds.Server{URL: info.URL, Accounts: []testpds.Account{account}}).Clients()["dev"]
}

// requirePrivate checks a directory and its entries. A private directory protects what is below it.
func requirePrivate(t *testing.T, dir string) {
	t.Helper()
	entries, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	for _, path := range append(entries, dir) {
		info, err := os.Lstat(path)
		require.NoError(t, err)
		require.True(t, info.Mode().Type() == fs.ModeSocket || info.Mode().Perm()&0o077 == 0, "%s has the mode %v", path, info.Mode())
	}
}

// shutdownErrors matches two harmless errors that libraries log only during a shutdown. The first
// error reports that connections did not close in time. The second reports that the shutdown
// canceled a read of etcd's compaction revision. The server makes that read one second after
// startup.
var shutdownErrors = regexp.MustCompile(`Failed to shutdown server: context deadline exceeded$|` +
	`get "compact_rev_key" failed: context canceled$|"retrying of unary invoker failed",.*desc = context canceled"}$`)

// TestDevAsAProcess checks that:
//   - The dev server's files are private to the user.
//   - One Ctrl-C or SIGTERM stops the server cleanly.
//   - Two processes cannot share a data directory.
//   - The account and all acknowledged writes survive a SIGKILL during writes.
//   - The output and the log contain no secrets.
func TestDevAsAProcess(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	first := startDev(t, dir)
	account := devAccount(t, dir)
	requirePrivate(t, dir)
	require.Empty(t, first.stderr.String())
	require.Zero(t, first.end(t, syscall.SIGINT).ExitCode(), first.stderr.String())
	for line := range strings.Lines(first.stderr.String()) {
		if line = strings.TrimSpace(line); line != "" {
			require.Regexp(t, shutdownErrors, line)
		}
	}

	killed := startDev(t, dir)
	out, err := devCommand(t, dir).CombinedOutput()
	require.Error(t, err)
	for _, want := range []string{dir, "--data-dir", strconv.Itoa(killed.cmd.Process.Pid)} {
		require.Contains(t, string(out), want)
	}
	killed.writeBothWays(t, devAccount(t, dir))
	acknowledged := killed.killWhileWriting(t)

	recovered := startDev(t, dir)
	require.Equal(t, account.DID, devAccount(t, dir).DID)
	require.Subset(t, recovered.uids(t), acknowledged)
	testwait.Until(t, "the objects to agree with the records", func() error { return recovered.compareWithRecords(t, devAccount(t, dir)) })
	uids := recovered.uids(t)
	require.Zero(t, recovered.end(t, syscall.SIGINT).ExitCode(), recovered.stderr.String())

	last := startDev(t, dir)
	require.Equal(t, uids, last.uids(t))
	require.Zero(t, last.end(t, syscall.SIGTERM).ExitCode(), last.stderr.String())

	log, err := os.ReadFile(filepath.Join(dir, "server.log"))
	require.NoError(t, err)
	for _, p := range []*process{first, killed, recovered, last} {
		log = slices.Concat(log, p.stdout.Bytes(), p.stderr.Bytes())
	}
	require.NotContains(t, string(log), account.Password)
	require.NotContains(t, string(log), "Bearer ey")
}

func TestDevUsesAnAccountOnAnExternalPDS(t *testing.T) {
	t.Parallel()
	pds := testpds.StartDev(t, testpds.Options{})
	account, dir := pds.Clients()["alice"], t.TempDir()
	args := []string{"--pds", pds.URL, "--identifier", account.DID, "--password-file", file(t, t.TempDir(), "password", account.Password+"\n")}
	account.Put(t, infraCollection, "earlier", map[string]any{"$type": infraCollection, "createdAt": "2026-01-01T00:00:00Z", "contracts": []any{}})
	p := startDev(t, dir, args...)
	require.Contains(t, p.uids(t), "earlier")
	account.Delete(t, infraCollection, "earlier")
	testwait.Until(t, "the Infra to go", func() error { return p.compareWithRecords(t, account) })
	p.writeBothWays(t, account)
	uids := p.uids(t)
	require.Zero(t, p.end(t, syscall.SIGINT).ExitCode(), p.stderr.String())
	require.Equal(t, uids, startDev(t, dir, args...).uids(t))
}

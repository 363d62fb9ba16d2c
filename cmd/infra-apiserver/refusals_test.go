package main

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// refusal is a test case with an invalid command line. The program must reject it before starting
// anything.
type refusal struct {
	args []string
	want []string // The error must contain each string: usually the flag, its value and a remedy.
}

// refused runs a command line that must fail, and returns the error message.
func refused(t *testing.T, args []string) string {
	t.Helper()
	root := newRoot(t.Context())
	root.SetArgs(args)
	root.SetOut(io.Discard)
	root.SetErr(io.Discard)
	err := root.ExecuteContext(t.Context())
	if err == nil {
		t.Fatalf("%v: the command succeeded, want an error", args)
	}
	return err.Error()
}

func (r refusal) check(t *testing.T) {
	t.Helper()
	message := refused(t, r.args)
	for _, want := range r.want {
		if !strings.Contains(message, want) {
			t.Errorf("%v: %q lacks %q", r.args, message, want)
		}
	}
	if strings.Contains(message, "hunter2") {
		t.Errorf("%v: %q contains the password", r.args, message)
	}
}

// file creates a file in dir and returns its path.
func file(t *testing.T, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// usedPort returns a port that the server cannot use. The test itself listens on that port until
// the test ends.
func usedPort(t *testing.T) string {
	t.Helper()
	var config net.ListenConfig
	l, err := config.Listen(t.Context(), "tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
}

// TestRefusalsOfServe checks that the error for each invalid flag contains the flag's name, its
// value and a remedy.
func TestRefusalsOfServe(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	dir := t.TempDir()
	some, none, port := file(t, dir, "some", "x"), filepath.Join(dir, "none"), usedPort(t)
	valid := []string{"serve", "--etcd-servers=http://127.0.0.1:1", "--kubeconfig=" + some}
	with := func(flags ...string) []string { return append(valid[:len(valid):len(valid)], flags...) }
	for _, r := range []refusal{
		{[]string{"serve", "--kubeconfig=" + some}, []string{"set --etcd-servers"}},
		{[]string{"serve", "--kubeconfig=" + some, "--etcd-servers=127.0.0.1:2379"}, []string{"--etcd-servers", `"127.0.0.1:2379"`, "use a value such as https://"}},
		{[]string{"serve", "--etcd-servers=http://127.0.0.1:1"}, []string{"--kubeconfig is empty", "specify the kubeconfig"}},
		{[]string{"preflight"}, []string{"--kubeconfig is empty", "specify the kubeconfig"}},
		{with("--kubeconfig=" + none), []string{"--kubeconfig", none, "no such file", "readable file"}},
		{with("--authentication-kubeconfig=" + none), []string{"--authentication-kubeconfig", none, "no such file"}},
		{with("--authorization-kubeconfig=" + dir), []string{"--authorization-kubeconfig", dir, "is a directory"}},
		{with("--client-ca-file=" + none), []string{"--client-ca-file", none, "no such file"}},
		{with("--requestheader-client-ca-file=" + none), []string{"--requestheader-client-ca-file", none, "no such file"}},
		{with("--tls-cert-file=" + some), []string{"--tls-cert-file", some, "requires --tls-private-key-file", "both or neither"}},
		{with("--tls-private-key-file=" + some), []string{"--tls-private-key-file", "requires --tls-cert-file"}},
		{with("--tls-cert-file="+none, "--tls-private-key-file="+some), []string{"--tls-cert-file", none, "no such file"}},
		{with("--etcd-certfile=" + some), []string{"--etcd-certfile", "requires --etcd-keyfile"}},
		{with("--etcd-cafile=" + none), []string{"--etcd-cafile", none, "no such file"}},
		{with("--etcd-prefix=registry"), []string{"--etcd-prefix", `"registry"`, "begins with '/'"}},
		{with("--encryption-provider-config=" + none), []string{"--encryption-provider-config", none, "no such file"}},
		{with("--audit-policy-file=" + none), []string{"--audit-policy-file", none, "no such file"}},
		{with("--tracing-config-file=" + none), []string{"tracing-config-file", none, "does not exist"}},
		{with("--secure-port=70000"), []string{"--secure-port", "70000", "between 1 and 65535"}},
		{with("--secure-port=https"), []string{"--secure-port", "https"}},
		{with("--bind-address=127.0.0.1", "--secure-port="+port), []string{"--secure-port " + port, "in use", "choose another"}},
		{with("--bind-address=192.0.2.1"), []string{"--bind-address 192.0.2.1", "not an address of this machine", "0.0.0.0"}},
		{with("--bind-address=here"), []string{"--bind-address", "here"}},
		{with("--credentials-dir=" + none), []string{"--credentials-dir", none, "no such file", "create it"}},
		{with("--credentials-dir=" + some), []string{"--credentials-dir", some, "is not a directory"}},
		{with("--credentials-dir="+dir, "--credentials-namespace=ns"), []string{"--credentials-dir", dir, "--credentials-namespace", "ns", "mutually exclusive"}},
		{with("--credentials-namespace=a_b"), []string{"--credentials-namespace", `"a_b"`, "use a value such as"}},
		{with("--credentials-kcp-namespace=ns"), []string{"--credentials-kcp-namespace", "ns", "requires --kcp-kubeconfig"}},
		{with("--kcp-kubeconfig=" + none), []string{"--kcp-kubeconfig", none, "no such file"}},
		{with("--kcp-kubeconfig="+some, "--kcp-export=A"), []string{"--kcp-export", `"A"`, "use a value such as"}},
		{with("--credentials-kcp-namespace=a_b", "--kcp-kubeconfig="+none), []string{"--credentials-kcp-namespace", `"a_b"`, "use a value such as", "--kcp-kubeconfig", none, "no such file"}},
		{with("--credentials-kcp-namespace=ns", "--kcp-kubeconfig="+some), []string{"--kcp-kubeconfig", some}},
		{with("--credentials-kcp-namespace=ns", "--kcp-kubeconfig="+some, "--kcp-export=A"), []string{"--kcp-export", `"A"`, "use a value such as"}},
		{with("--plc-url=plc.directory"), []string{"--plc-url", `"plc.directory"`, "use a value such as https://"}},
		{with("--plc-url=https://u:hunter2@plc.directory"), []string{"--plc-url", "plc.directory", "only a scheme and a host"}},
		{with("--jetstream-url=wss://jet.example/subscribe"), []string{"--jetstream-url", "/subscribe", "only a scheme and a host"}},
		{with("--jetstream-url=ftp://jet.example"), []string{"--jetstream-url", "ftp://jet.example", "wss"}},
		{with("--poll-interval=-5s"), []string{"--poll-interval", "-5s", "must not be negative"}},
		{with("--poll-interval=5"), []string{"--poll-interval", `"5"`, "use a duration such as 90s"}},
		{with("--pds-request-rate=-1"), []string{"--pds-request-rate", "-1", "non-negative", "0 for no client-side limit"}},
		{with("--pds-request-rate=NaN"), []string{"--pds-request-rate", "NaN"}},
		{with("--pds-look-rate=-0.5"), []string{"--pds-look-rate", "-0.5", "0 to disable"}},
		{with("--database=postgres://db.example.com/infra"), []string{"--database", "--etcd-servers", "mutually exclusive"}},
		{[]string{"serve", "--kubeconfig=" + some, "--database=mysql://infra:hunter2@db.example.com"}, []string{"--database", `"mysql"`, "use a value such as postgres://"}},
		{[]string{"serve", "--kubeconfig=" + some, "--database=" + none}, []string{"--database", none, "no such file"}},
		{[]string{"migrate-store"}, []string{"--database is empty", "postgres://"}},
		{[]string{"migrate-store", "--database=postgres://db.example.com/infra", "--data-dir=" + none}, []string{"--data-dir", none, "contains no etcd data"}},
		{[]string{"migrate-store", "--database=postgres://db.example.com/infra", "--etcd-servers=etcd.example.com"}, []string{"--etcd-servers", "use a value such as https://"}},
		{with("--no-such-flag"), []string{"--no-such-flag"}},
		{with("--credentials-dir="+none, "--pds-request-rate=-1"), []string{"--credentials-dir", "--pds-request-rate"}}, // All errors are reported together.
	} {
		r.check(t)
	}
}

// TestRefusalsOfDev checks the errors that the dev command returns for invalid flags. A failed
// start must not create any etcd data.
func TestRefusalsOfDev(t *testing.T) {
	files := t.TempDir()
	some, empty, none, port := file(t, files, "some", "hunter2"), file(t, files, "empty", " \n"), filepath.Join(files, "none"), usedPort(t)
	data := filepath.Join(t.TempDir(), "data")
	with := func(flags ...string) []string {
		return append([]string{"dev", "--data-dir=" + data, "--secure-port=0", "--pds-port=0"}, flags...)
	}
	pds := func(url, identifier, password string, more ...string) []string {
		return with(append([]string{"--pds=" + url, "--identifier=" + identifier, "--password-file=" + password}, more...)...)
	}
	const url, did = "https://pds.example", "did:plc:ewvi7nxzyoun6zhxrhs64oiz"
	for _, r := range []refusal{
		{with("--secure-port=70000"), []string{"--secure-port 70000", "invalid port", "0 for any free port"}},
		{with("--pds-port=-1"), []string{"--pds-port -1", "invalid port"}},
		{with("--secure-port=7777", "--pds-port=7777"), []string{"--secure-port and --pds-port", "7777", "change one of them"}},
		{with("--secure-port=" + port), []string{"--secure-port " + port, "in use", "choose another"}},
		{with("--pds-port=" + port), []string{"--pds-port " + port, "in use", "choose another"}},
		{with("--data-dir="), []string{"--data-dir", "must not be empty"}},
		{with("--data-dir=" + some), []string{"--data-dir", some, "not a directory", "writable directory"}},
		{with("--data-dir=/proc/infra"), []string{"--data-dir", "/proc/infra", "writable directory"}},
		{with("--plc-url=https://plc.example"), []string{"--plc-url", "https://plc.example", "--pds"}},
		{with("--pds=" + url), []string{"--identifier is missing", "--password-file is missing"}},
		{with("--identifier=" + did), []string{"--pds is missing", "--password-file is missing"}},
		{pds("pds.example", did, some), []string{"--pds", `"pds.example"`, "use the form https://"}},
		{pds("https://u:hunter2@pds.example", did, some), []string{"--pds", "pds.example"}},
		{pds(url+"/xrpc", did, some), []string{"--pds", "/xrpc", "base URL"}},
		{pds(url, "alice", some), []string{"--identifier", `"alice"`, "alice.example.com"}},
		{pds(url, did, none), []string{"--password-file", none, "no such file", "readable file"}},
		{pds(url, did, files), []string{"--password-file", files, "is a directory"}},
		{pds(url, did, empty), []string{"--password-file", empty, "is empty"}},
		{pds(url, did, some, "--pds-port=2583"), []string{"--pds-port 2583", "--pds replaces"}}, // Setting the flag is an error even with its default value.
		{pds(url, did, some, "--pds-port=2600"), []string{"--pds-port 2600", "--pds replaces", "remove one of the flags"}},
		{pds(url, did, some, "--plc-url=plc"), []string{"--plc-url", `"plc"`, "base URL"}},
	} {
		r.check(t)
	}
	if left, err := filepath.Glob(filepath.Join(data, "*")); err != nil || strings.Contains(strings.Join(left, " "), "etcd") {
		t.Errorf("the data directory contains %v (error: %v), want no etcd data", left, err)
	}
}

func TestAMissingStoreIsReportedOnce(t *testing.T) {
	out, err := command(t.Context(), "serve").CombinedOutput()
	if err == nil || strings.Count(string(out), "--etcd-servers") != 1 {
		t.Errorf("got %v and %q, want one error about the store", err, out)
	}
}

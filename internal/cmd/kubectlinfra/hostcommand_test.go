package kubectlinfra

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/internal/client/hostadmin"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
)

// awaitHost waits until the output of `kubectl infra host` contains the given text, and returns that output.
func (w *hostWorld) awaitHost(want string) (out string) {
	w.t.Helper()
	testwait.Until(w.t, want, func() error {
		if out = w.run(w.t, "host"); !strings.Contains(out, want) {
			return fmt.Errorf("got:\n%s", out)
		}
		return nil
	})
	return out
}

func (w *hostWorld) hostSummary() (h hostadmin.Host) {
	w.t.Helper()
	require.NoError(w.t, json.Unmarshal([]byte(w.run(w.t, "host", "-o", "json")), &h))
	return h
}

// onTerminal runs a command on a terminal at which the user types the given answer.
func (w *hostWorld) onTerminal(answer string, args ...string) result {
	w.t.Helper()
	keyboard, terminal, err := pty.Open()
	require.NoError(w.t, err)
	w.t.Cleanup(func() { _, _ = keyboard.Close(), terminal.Close() })
	_, err = keyboard.WriteString(answer + "\n")
	require.NoError(w.t, err)
	var out, errOut bytes.Buffer
	code := Run(w.t.Context(), append([]string{"--kubeconfig", w.Kubeconfig}, args...), Streams{In: terminal, Out: &out, Err: &errOut})
	return result{out.String(), errOut.String(), code}
}

// A tenant rents a guest. The host must see the guest, and must be able to suspend, resume and
// evict it, and to drain its offer. The tenant's receipt must show each of these changes.
func TestHostCommands(t *testing.T) {
	w := newHostWorld(t)
	name := w.rent().Name
	prefix := name[:4]

	out := w.awaitHost("Mi ") // The disk has been measured.
	t.Log("\n" + out)
	require.Regexp(t, `^TENANT +NAME +STATE +SIZE +DISK USED +AGE\n\S+\.test +`+name+` +Running +cpu=1,memory=1Gi,storage=10Gi +\d+Mi +\d+s\n\n`, out)
	require.Regexp(t, `\nlocal +Ready +1/\S+ +1/\S+ +1Gi/\S+ +10Gi/\S+\n`, out)
	guest := w.hostSummary().Guests[0]
	require.Equal(t, w.Repo.DID(), guest.Tenant)
	var fromYAML hostadmin.Host
	require.NoError(t, yaml.UnmarshalStrict([]byte(w.run(t, "host", "-o", "yaml", "--tenant", guest.Handle)), &fromYAML))
	require.Equal(t, name, fromYAML.Guests[0].Name)
	require.NotContains(t, w.run(t, "host", "--tenant", "did:web:other.invalid"), name)
	require.Contains(t, w.run(t, "__complete", "host", "evict", ""), name+"\tRunning\n")
	require.Contains(t, w.run(t, "__complete", "host", "suspend", "--tenant", ""), guest.Handle+"\n")
	require.Contains(t, w.run(t, "__complete", "host", "drain", ""), "local\n")

	require.Contains(t, w.run(t, "host", "suspend", prefix, "--reason", "spam"), "suspended; the reason is public")
	require.Contains(t, w.awaitHost("Suspended"), "suspended: spam")
	require.NotNil(t, w.hostSummary().Guests[0].DiskUsage, "a change of the phase must keep the measurement")
	require.Contains(t, w.run(t, "host", "resume", "--tenant", guest.Handle), name+" of "+guest.Handle+" resumed")
	w.awaitHost("Running")

	for _, args := range [][]string{{"host", "evict", prefix}, {"host", "drain"}} {
		declined := w.onTerminal("n", args...)
		require.Equal(t, 1, declined.code)
		require.Contains(t, declined.err, "(in 24h), and its disk is then kept for 1d.\nDo you want to continue?")
		require.Nil(t, w.hostSummary().Guests[0].EndsAt)
	}

	require.Zero(t, w.onTerminal("y", "host", "drain", "--after", "3d", "--reason", "new disks").code)
	w.awaitRecord(lexicons.MarketReceipt, name, "reason", "new disks")
	out = w.run(t, "host")
	t.Log("\n" + out)
	require.Regexp(t, `(?s)ends in 3d\n.*Draining.*\(in 3d\): new disks\n`, out)
	w.run(t, "host", "drain", "local", "--cancel")
	require.Nil(t, w.hostSummary().Offers[0].Drain)

	require.Zero(t, w.onTerminal("n", "host", "evict", prefix, "--after", "2 hours", "--yes").code)
	at := w.hostSummary().Guests[0].EndsAt
	require.Contains(t, w.do(t.Context(), "host", "evict", prefix, "--reason", "moving").err, "does not ban the tenant")
	require.Equal(t, at, w.hostSummary().Guests[0].EndsAt, "a new reason must keep the time")
	require.Contains(t, w.run(t, "host"), "evicted, ends in 120m: moving")
	w.awaitRecord(lexicons.MarketReceipt, name, "endsAt", at.UTC().Format(time.RFC3339))
	w.run(t, "host", "evict", prefix, "--cancel")
	d, err := w.Hosting.ManagedDeployments().Get(t.Context(), name, metav1.GetOptions{})
	require.NoError(t, err)
	require.Nil(t, d.Spec.Eviction)

	require.Contains(t, w.run(t, "host", "evict", name, "--after", "0"), "(now), and its disk is then kept for 1d.")
	out = w.awaitHost("KEPT DISK")
	t.Log("\n" + out)
	require.Regexp(t, `^TENANT +KEPT DISK .*\n`+guest.Handle+` +`+name+` `, out)
	require.Regexp(t, `\nlocal +Ready +0/`, out)
}

// An installation has neither an offer nor guests. The listing must explain how to offer, and each
// invalid command must name its remedy.
func TestHostWithoutAnOffer(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{})}
	r := p.do(t.Context(), "host")
	require.Zero(t, r.code, r.err)
	require.Contains(t, r.err, "--offer-to HANDLE")
	require.JSONEq(t, `{"guests":[],"keptDisks":[],"offers":[]}`, p.run(t, "host", "-o", "json"))
	for args, want := range map[string]string{
		"-o table":                         "use wide, json or yaml",
		"evcit":                            "similar commands: evict",
		"drain":                            "has no offer",
		"drain --cancel --after 1h":        "--cancel cannot be combined",
		"suspend abc":                      "--reason is required",
		"resume":                           "specify either the names of guests or --tenant",
		"resume abc --tenant did:web:a":    "specify either the names of guests or --tenant",
		"evict abc":                        `no hosted guest is named "abc"`,
		"evict abc --after=-1h":            "--after",
		"evict alice.test":                 "pass it with --tenant",
		"evict --tenant=":                  "not a handle or a DID",
		"evict --tenant did:web:a.invalid": "has no guests on this host",
	} {
		r := p.do(t.Context(), append([]string{"host"}, strings.Fields(args)...)...)
		require.Equal(t, 1, r.code, args)
		require.Contains(t, r.err, want, args)
	}
}

package kubectlinfra

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// follower is a `logs -f` command that runs in the background.
type follower struct {
	out, err testbinary.Buffer
	code     chan int
}

// follow starts `logs -f` for a deployment's only contract. It returns once the command reports
// that it is waiting for the guest.
func (p plugin) follow(t *testing.T, name string) *follower {
	t.Helper()
	f := &follower{code: make(chan int, 1)}
	go func() {
		f.code <- Run(t.Context(), []string{"--kubeconfig", p.Kubeconfig, "logs", "-f", name}, Streams{Out: &f.out, Err: &f.err})
	}()
	awaitText(t, &f.err, "Waiting for the guest")
	return f
}

func awaitText(t *testing.T, b *testbinary.Buffer, want string) {
	t.Helper()
	require.Eventually(t, func() bool { return strings.Contains(b.String(), want) }, testwait.Timeout, testwait.Timeout/10000, "waiting for %q", want)
}

func TestLogsFollowWaitsForTheGuest(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := plugin{testdev.Start(t, testdev.Options{DataDir: dir, Controller: true, Guests: testguest.Program(t)})}
	// delayed creates an Infra whose guest cannot start, because it needs a missing Secret. The
	// returned function creates that Secret.
	delayed := func(t *testing.T, name string, c v1alpha1.Contract) (proceed func()) {
		t.Helper()
		o := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: name}}
		c.Name, c.State, c.OnPowerOff = "job", v1alpha1.ContractRequested, v1alpha1.PowerOffRelease
		o.Spec.Private, o.Spec.Contracts = new(false), []v1alpha1.Contract{c}
		o.Spec.Secrets = []v1alpha1.ContractSecret{{Contract: "job", SecretRef: v1alpha1.SecretReference{Name: name}}}
		_, err := p.Client.SocialwebV1alpha1().Infras().Create(t.Context(), o, metav1.CreateOptions{})
		require.NoError(t, err)
		return func() {
			staging := t.TempDir()
			require.NoError(t, os.WriteFile(filepath.Join(staging, "key"), []byte("value"), 0o600))
			require.NoError(t, os.MkdirAll(filepath.Join(dir, "secrets"), 0o700))
			require.NoError(t, os.Rename(staging, filepath.Join(dir, "secrets", name)))
		}
	}

	t.Run("output is streamed", func(t *testing.T) {
		t.Parallel()
		proceed := delayed(t, "slow", v1alpha1.Contract{UserData: "#!/bin/sh\necho first\nuntil test -e /root/go; do sleep 0.05; done\necho last\npoweroff\n"})
		f := p.follow(t, "slow")
		proceed()
		awaitText(t, &f.out, "first\n")
		running := view.AsDeployment(p.get(t, "slow"))
		p.do(t.Context(), "ssh", "slow", "--", "touch /root/go") // the power-off may close this connection
		assert.Equal(t, 0, <-f.code, f.err.String())
		assert.Equal(t, "first\nlast\n", f.out.String())

		// Simulate a guest that powers off just before the command connects to it. To do so, pass
		// printLiveLog an outdated deployment in which the guest is still running.
		p.run(t, "wait", "slow", "--for=contract/job=Released")
		var out testbinary.Buffer
		c := &client.Client{API: p.Client.SocialwebV1alpha1()}
		require.NoError(t, printLiveLog(t.Context(), c, Streams{Out: &out, Err: &f.err}, client.DeclaredGuest{Deployment: running, Contract: "job"}, "infra-slow-job", true))
		assert.Equal(t, "first\nlast\n", out.String())
	})
	t.Run("job that powers off at once", func(t *testing.T) {
		t.Parallel()
		proceed := delayed(t, "quick", v1alpha1.Contract{UserData: "#!/bin/sh\necho done\npoweroff\n"})
		f := p.follow(t, "quick")
		proceed()
		assert.Equal(t, 0, <-f.code, f.err.String())
		assert.Equal(t, "done\n", f.out.String())
	})
	t.Run("request fails", func(t *testing.T) {
		t.Parallel()
		proceed := delayed(t, "failing", v1alpha1.Contract{Image: "debian-13"})
		f := p.follow(t, "failing")
		proceed()
		assert.Equal(t, 1, <-f.code)
		assert.Contains(t, f.err.String(), "contract job of infra failing is Failed: ")
	})
	t.Run("request is canceled", func(t *testing.T) {
		t.Parallel()
		delayed(t, "canceled", v1alpha1.Contract{})
		f := p.follow(t, "canceled")
		p.run(t, "stage", "canceled", "job")
		assert.Equal(t, 1, <-f.code)
		assert.Regexp(t, "is not requested|was canceled", f.err.String())
	})
}

// In this test, a contract's request is canceled while `logs -f` waits for the guest. The
// ComputeContract does not exist, but the deployment's status still lists it. The command must
// report that the request was canceled.
func testFollowCanceledRequest(t *testing.T, p plugin) {
	p.create(t, "withdrawn", v1alpha1.Contract{Name: "job", State: v1alpha1.ContractRequested})
	p.observe(t, "withdrawn", func(s *v1alpha1.InfraStatus) {
		s.Requests = []v1alpha1.ContractRequest{{Contract: "job", ComputeContract: "infra-withdrawn-job"}}
	})
	f := p.follow(t, "withdrawn")
	p.run(t, "stage", "withdrawn", "job")
	assert.Equal(t, 1, <-f.code)
	assert.Contains(t, f.err.String(), "was canceled before it had a guest")
}

package testmachine

import (
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	socialweb "socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// RunOut fills a guest's disk, exhausts its memory and crashes it, and checks the agent's report after each step.
func (r *Rented) RunOut(t *testing.T, p *supervisor.Provider) {
	t.Helper()
	g := Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
	reasons := func() (found []string) {
		conn, err := client.Dial(t.Context(), client.Config{Endpoint: Address(&g, v1alpha1.EndpointSSH), HostKeys: g.SSHHostKeys, Signer: r.Key})
		require.NoError(t, err)
		defer conn.Close() //nolint:errcheck // the report has been read
		report, err := conn.Report(t.Context())
		require.NoError(t, err)
		c := &socialweb.ComputeContract{}
		compute.ApplyReport(c, compute.Report(report), time.Now())
		for _, condition := range c.Status.Conditions {
			found = append(found, condition.Reason)
		}
		return found
	}
	restart := func() {
		r.Spec.RestartToken += "x"
		r.Generation++
		g = Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
	}
	r.Expect(&g, "cat /dev/zero >/root/filler; true", "No space left")
	require.Equal(t, []string{socialweb.ReasonDiskFull}, reasons())
	restart()
	require.Equal(t, []string{socialweb.ReasonDiskFull}, reasons(), "a restart with a full disk is no crash")
	r.Expect(&g, "rm /root/filler; sync", "")
	require.Empty(t, reasons())

	r.Expect(&g, `sh -c 'echo 1000 >/proc/self/oom_score_adj; a=x; while :; do a=$a$a; b=$a; c=$a; d=$a; done'; echo $?`, "137")
	require.Equal(t, []string{socialweb.ReasonOutOfMemory}, reasons())
	restart()
	require.Equal(t, []string{socialweb.ReasonOutOfMemory}, reasons())

	pid, err := strconv.Atoi(filepath.Base(filepath.Dir(Helpers(t, r.Dir)[0])))
	require.NoError(t, err)
	require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
	r.Await(p, "the helper's end", func(g *provider.Guest) bool { return g.Down })
	g = Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
	require.Equal(t, []string{socialweb.ReasonOutOfMemory, socialweb.ReasonCrashed}, reasons())
}

package kubectlinfra

import (
	"bytes"
	"strings"
	"testing"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func testConfirmation(t *testing.T, p plugin) {
	p.create(t, "confirm", contracts("vm", "idle")...)
	p.observe(t, "confirm", func(s *v1alpha1.InfraStatus) {
		s.Contracts = []v1alpha1.ContractStatus{{Name: "vm", Phase: v1alpha1.ContractPhaseDeployed}}
		s.Requests = []v1alpha1.ContractRequest{{Contract: "vm", ComputeContract: "confirm-vm"}}
		s.Guests = []v1alpha1.ContractGuest{{Contract: "vm", Award: "key", KeepSeconds: new(int32(86400))}}
	})
	const unchanged, staged = "vm=Requested idle=Requested", "vm=Staged idle=Requested"
	for _, c := range []struct {
		args, typed, states string
		asks, warns         bool
		code                int
	}{
		{"stage confirm --all", "\n", unchanged, true, false, 1},
		{"release confirm vm", "no\n", unchanged, true, false, 1},
		{"stage confirm vm --wait=false", "y\n", staged, true, true, 0},
		{"stage confirm vm --wait=false --yes", "n\n", staged, false, true, 0},
		{"stage confirm vm --dry-run=server", "n\n", unchanged, false, true, 0},
		{"stage confirm idle", "n\n", "vm=Requested idle=Staged", false, false, 0},
		{"stage confirm vm --wait=false", "", staged, false, true, 0}, // There is no terminal.
	} {
		p.run(t, "request", "confirm", "--all")
		var out, errOut bytes.Buffer
		streams := Streams{In: strings.NewReader("n\n"), Out: &out, Err: &errOut}
		if c.typed != "" {
			keyboard, terminal, err := pty.Open()
			require.NoError(t, err)
			t.Cleanup(func() { _, _ = keyboard.Close(), terminal.Close() })
			_, err = keyboard.WriteString(c.typed)
			require.NoError(t, err)
			streams.In = terminal
		}
		code := Run(t.Context(), append([]string{"--kubeconfig", p.Kubeconfig}, strings.Fields(c.args)...), streams)
		require.Equal(t, c.code, code, "%s: %s", c.args, &errOut)
		require.Equal(t, c.states, states(p.get(t, "confirm")), c.args)
		require.Equal(t, c.asks, strings.Contains(errOut.String(), "Its host keeps the disk for 24h.\nDo you want to continue?"), "%s: %s", c.args, &errOut)
		require.Equal(t, c.warns, strings.Contains(errOut.String(), "kubectl infra undelete confirm vm --award key\n"), "%s: %s", c.args, &errOut)
	}
}

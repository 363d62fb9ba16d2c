package kubectlinfra

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// testComputeContractGuests connects to guests, and identifies each guest by the name of its
// ComputeContract. It requires TestGuests to have created the Infra named "web".
func testComputeContractGuests(t *testing.T, p plugin) {
	api := p.Client.SocialwebV1alpha1()
	_, err := api.ComputeContracts().Create(t.Context(), &v1alpha1.ComputeContract{
		ObjectMeta: metav1.ObjectMeta{Name: "alone"},
		Spec:       v1alpha1.ComputeContractSpec{VMName: "alone", UserData: "#!/bin/sh\necho standalone\n"},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	staged := &v1alpha1.EphemeralInfra{ObjectMeta: metav1.ObjectMeta{Name: "staged"}}
	staged.Spec.Contracts, staged.Spec.TTLSeconds = contracts("only"), new(int32(3600))
	_, err = api.EphemeralInfras().Create(t.Context(), staged, metav1.CreateOptions{})
	require.NoError(t, err)

	require.Equal(t, "standalone\n", p.run(t, "logs", "-f", "cc/alone"), "logs -f waits for the guest")
	require.Equal(t, "alone\n", p.run(t, "ssh", "computecontract/alone", "--", "hostname"))
	require.Equal(t, "front-1\n", p.run(t, "ssh", "cc/infra-web-front", "--", "hostname"))

	file := filepath.Join(t.TempDir(), "note")
	require.NoError(t, os.WriteFile(file, []byte("hi"), 0o600))
	p.run(t, "scp", file, "cc/alone:/root/copied")
	var listing strings.Builder
	require.Zero(t, Run(t.Context(), []string{"--kubeconfig", p.Kubeconfig, "sftp", "cc/alone"}, Streams{In: strings.NewReader("ls /root\n"), Out: &listing, Err: &strings.Builder{}}))
	require.Contains(t, listing.String(), "/root/copied")

	p.create(t, "cc", contracts("front")...)
	p.fails(t, 1, "error: contract front of infra cc is not requested: kubectl infra request cc front", "scp", file, "cc/front:")
	p.fails(t, 1, `Error from server (NotFound): computecontracts.socialweb.computer "nope" not found`, "scp", file, "cc/nope:")
	p.fails(t, 1, `error: computecontract alone has only one guest: remove the argument "front", or put a command after --`, "ssh", "cc/alone", "front")
	require.Regexp(t, "is Failed: .*no image.*kubectl infra stage infra/web large", p.do(t.Context(), "ssh", "cc/infra-web-large").err)
	require.Regexp(t, "failed before it had a guest: .*no image", p.do(t.Context(), "logs", "cc/infra-web-large").err)

	require.Contains(t, p.completions(t, "ssh", ""), "cc/alone")
	require.Contains(t, p.completions(t, "logs", "computecontract/"), "computecontract/alone")
	require.Empty(t, p.completions(t, "sftp", "cc/alone", ""))
	require.NotContains(t, p.completions(t, "request", ""), "cc/alone")

	t.Run("k9s", func(t *testing.T) { testK9s(t, p) })

	_, err = api.ComputeContracts().Patch(t.Context(), "alone", types.MergePatchType, []byte(`{"spec":{"release":true}}`), metav1.PatchOptions{})
	require.NoError(t, err)
	c := &client.Client{API: api}
	_, err = c.AwaitContract(t.Context(), "alone", func(cc *v1alpha1.ComputeContract) bool { return cc.Status.Phase.Finished() })
	require.NoError(t, err)
	require.Equal(t, "standalone\n", p.run(t, "logs", "cc/alone"))
	require.Regexp(t, "computecontract alone is Released.*create it again", p.do(t.Context(), "ssh", "cc/alone").err)
}

package kubectlinfra

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestConfirmationNamesAMissingCheck(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{})}
	p.dataGuest(t, "shop")
	for _, missing := range []bool{true, false} {
		for _, command := range []string{"move shop --to " + otherBidder, "resize shop --cpu 3", "restore shop --from latest"} {
			question := p.typing(t, "n\n", strings.Fields(command)...).err
			require.Contains(t, question, "This replaces the guest")
			require.Equal(t, missing, strings.Contains(question, "has no check"), question)
		}
		p.change(t, "shop", func(o *v1alpha1.Infra) {
			o.Spec.Checks = []v1alpha1.Check{{Contract: "db", TCPSocket: &v1alpha1.TCPSocketCheck{Port: 5432}}}
		})
	}
}

func TestImportOfANewKeyAsksForAnExport(t *testing.T) {
	t.Parallel()
	p, file := plugin{testdev.Start(t, testdev.Options{})}, filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(file, []byte(recovery.FormatKeys([][]byte{bytes.Repeat([]byte{7}, 32)})), 0o600))
	require.Contains(t, p.do(t.Context(), "recovery-key", "import", file).err, "To save all keys")
	require.Empty(t, p.do(t.Context(), "recovery-key", "import", file).err)
}

// The store loses a guest, and the owner adopts it while no controller runs. The owner then ends the
// guest before the first login.
func TestAdoptionWarnsAboutData(t *testing.T) {
	w := newHostWorld(t)
	w.rent()
	w.Stop(t)
	w.Dev = testdev.Start(t, testdev.Options{DataDir: w.options.DataDir})
	// Without guests, the server does not tell the host's account the new port of the PDS.
	w.must(w.Client.SocialwebV1alpha1().AtprotoRepos().Patch(t.Context(), "bidder", types.MergePatchType,
		[]byte(`{"spec":{"access":"Read","credentialsRef":null}}`), metav1.PatchOptions{}))
	w.lose("computecontracts")
	w.observe(t, "web", func(s *v1alpha1.InfraStatus) { s.Requests, s.Contracts, s.Guests = nil, nil, nil })
	w.change(t, "web", func(o *v1alpha1.Infra) {
		compute.MarkRestored(&o.ObjectMeta) // A record has data, but no entry in spec.backups.
		o.Spec.ReplaceUnreachableAfterSeconds = new(int32(3600))
		o.Spec.Contracts[0].Replace, o.Spec.Contracts[0].Data = v1alpha1.ReplaceOnChange, &v1alpha1.ContractData{Paths: []string{"/srv"}}
	})
	require.Empty(t, w.do(t.Context(), "orphans", "--plc-url", w.PDS.URL).err)
	adopted := w.do(t.Context(), "adopt", "web", "front", "--timeout=0")
	require.Zero(t, adopted.code, adopted.err)
	require.Contains(t, adopted.err, "the adopted guest is not backed up")
	require.Contains(t, adopted.err, "remove spec.replaceUnreachableAfterSeconds")

	list, err := w.Client.SocialwebV1alpha1().ComputeContracts().List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	w.observe(t, "web", func(s *v1alpha1.InfraStatus) {
		s.Requests = []v1alpha1.ContractRequest{{Contract: "front", ComputeContract: list.Items[0].Name, UID: list.Items[0].UID}}
	})
	require.Contains(t, w.do(t.Context(), "release", "web", "front", "--dry-run=server").err, "has not logged in to the guest yet")

	w.lose("computecontracts")
	w.lose("atprotorepos")
	w.Stop(t)
	w.Dev = testdev.Start(t, testdev.Options{DataDir: w.options.DataDir})
	w.run(t, "takeover")
	require.Contains(t, w.do(t.Context(), "orphans", "--plc-url", w.PDS.URL).err, "from before a takeover")
}

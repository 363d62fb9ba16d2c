package kubectlinfra

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The contract "front" has lost two guests, and "back" has lost one. The PDS is down.
func TestStatusSelectsAndDismissesDuringAPDSOutage(t *testing.T) {
	t.Parallel()
	pds := testpds.StartDev(t, testpds.Options{})
	p := plugin{testdev.Start(t, testdev.Options{PDS: pds})}
	require.JSONEq(t, `{"items": []}`, p.run(t, "status", "-o", "json"))
	p.create(t, "other", contracts("main")...)
	p.create(t, "web", contracts("front", "back")...)
	p.observe(t, "web", func(s *v1alpha1.InfraStatus) {
		for award, contract := range map[string]string{"a": "front", "b": "front", "c": "back"} {
			s.Losses = append(s.Losses, v1alpha1.GuestLoss{Contract: contract, Award: award, Reason: v1alpha1.ReasonHostEnded, Since: metav1.Now(), At: metav1.Now()})
		}
	})
	pds.Stop()
	awaitLosses := func(want int) {
		testwait.Until(t, "the losses", func() error {
			if r := p.do(t.Context(), "status", "web"); r.code != 1 || strings.Count(r.out, "GuestLost") != want {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
	}
	awaitLosses(3)
	require.Equal(t, "Nothing needs attention.\n", p.run(t, "status", "other"))
	p.fails(t, 1, `error: "wbe" was not found: to see the names of your guests, run kubectl infra list`, "status", "web", "wbe", "--dismiss")
	p.fails(t, 1, `error: infra web has no contract "side": its contracts are front, back`, "status", "web/side")
	p.run(t, "status", "web/front", "--dismiss")
	awaitLosses(1)
	require.Contains(t, p.do(t.Context(), "status").out, "kubectl infra status web/back --dismiss --kubeconfig='")
}

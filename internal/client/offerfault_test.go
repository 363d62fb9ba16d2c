package client_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestaccess"
	"socialweb.computer/infra-apiserver/internal/model/view"
	hostingv1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestAMissingGuestIsExplainedByItsOffer(t *testing.T) {
	t.Parallel()
	const host, cause = "did:web:host.example.com", "allow user namespaces"
	for name, tc := range map[string]struct {
		denied         []string
		winner         string
		hidden, blamed bool
	}{
		"the offer may bid":    {blamed: true},
		"the offer is denied":  {denied: []string{host}},
		"another host has won": {winner: "did:web:other.example.com"},
		"offers are forbidden": {hidden: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			offer := hostingv1.ComputeOffer{Status: hostingv1.ComputeOfferStatus{DID: host}}
			offer.Status.Conditions = []metav1.Condition{{Type: hostingv1.ConditionProviderReady, Status: metav1.ConditionFalse, Message: cause}}
			cc := &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Name: "front"}}
			cc.Spec.DenyBidderDIDs = tc.denied
			cc.Status.Winner = tc.winner
			infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}
			infra.Spec.Contracts = []v1alpha1.Contract{{Name: "front", DenyBidderDIDs: tc.denied}}
			infra.Status.Contracts = []v1alpha1.ContractStatus{{Name: "front", Phase: v1alpha1.ContractPhaseRequesting, Winner: tc.winner}}
			infra.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse}}
			answers := map[string]any{"web": infra, "front": cc, "ssh": &v1alpha1.SSHCertificateRequest{}}
			if !tc.hidden {
				answers["computeoffers"] = &hostingv1.ComputeOfferList{Items: []hostingv1.ComputeOffer{offer}}
			}
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				answer := answers[filepath.Base(r.URL.Path)]
				if answer == nil {
					w.WriteHeader(http.StatusForbidden)
					return
				}
				w.Header().Set("Content-Type", "application/json")
				_ = json.NewEncoder(w).Encode(answer)
			}))
			t.Cleanup(server.Close)
			c, err := client.New(&rest.Config{Host: server.URL})
			require.NoError(t, err)

			_, err = guestaccess.Dial(t.Context(), c, client.DirectGuest{ComputeContract: cc})
			require.ErrorContains(t, err, "has no guest yet")
			require.Equal(t, tc.blamed, strings.Contains(err.Error(), cause), err)
			require.Equal(t, !tc.blamed, strings.Contains(err.Error(), "kubectl wait"), err)
			reason := c.NotReadyReason(t.Context(), view.AsDeployment(infra).Target)
			require.Equal(t, tc.blamed, strings.Contains(reason, cause), reason)
		})
	}
}

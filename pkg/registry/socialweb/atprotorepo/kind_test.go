package atprotorepo

import (
	"testing"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// A status update cannot change status.executeGranted. It also cannot replace status.did, because
// the permission to execute would then apply to another account.
func TestStatusUpdateKeepsTheGrant(t *testing.T) {
	const a, b = "did:web:a.example.com", "did:web:b.example.com"
	for name, c := range map[string]struct{ was, sent, want socialweb.AtprotoRepoStatus }{
		"a grant":         {socialweb.AtprotoRepoStatus{DID: a}, socialweb.AtprotoRepoStatus{DID: a, ExecuteGranted: true}, socialweb.AtprotoRepoStatus{DID: a}},
		"no grant":        {socialweb.AtprotoRepoStatus{DID: a, ExecuteGranted: true}, socialweb.AtprotoRepoStatus{DID: a}, socialweb.AtprotoRepoStatus{DID: a, ExecuteGranted: true}},
		"resolved":        {socialweb.AtprotoRepoStatus{}, socialweb.AtprotoRepoStatus{DID: a}, socialweb.AtprotoRepoStatus{DID: a}},
		"another account": {socialweb.AtprotoRepoStatus{DID: a}, socialweb.AtprotoRepoStatus{DID: b, Rev: "r"}, socialweb.AtprotoRepoStatus{DID: a, Rev: "r"}},
		"DID removed":     {socialweb.AtprotoRepoStatus{DID: a}, socialweb.AtprotoRepoStatus{}, socialweb.AtprotoRepoStatus{DID: a}},
	} {
		to, from := &socialweb.AtprotoRepo{Status: c.sent}, &socialweb.AtprotoRepo{Status: c.was}
		Kind(false).KeepStatus(to, from)
		if s := to.Status; s.DID != c.want.DID || s.ExecuteGranted != c.want.ExecuteGranted || s.Rev != c.want.Rev {
			t.Errorf("%s: status = %+v, want %+v", name, s, c.want)
		}
		// If the spec sets the DID, status.did is only informational and may change.
		to, from = &socialweb.AtprotoRepo{Status: c.sent}, &socialweb.AtprotoRepo{Spec: socialweb.AtprotoRepoSpec{DID: a}, Status: c.was}
		Kind(false).KeepStatus(to, from)
		if to.Status.DID != c.sent.DID || to.Status.ExecuteGranted != c.was.ExecuteGranted {
			t.Errorf("%s, with spec.did: status = %+v, want the sent DID and the stored grant", name, to.Status)
		}
	}
}

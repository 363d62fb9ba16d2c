package secrets

import (
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// written admits an edit that omits spec.approvals unless it sets them, and returns the result.
func written(user string, old *socialweb.Infra, edit func(*socialweb.InfraSpec)) (*socialweb.Infra, error) {
	now := old.DeepCopy()
	now.Spec.Approvals = nil
	edit(&now.Spec)
	return now, Spec(specOf).Admit(byName)(as(user), now, old)
}

func sending(a socialweb.ContractApproval) func(*socialweb.InfraSpec) {
	a.Contract = "front"
	return func(s *socialweb.InfraSpec) { s.Approvals = []socialweb.ContractApproval{a} }
}

func TestOnlyAUserWhoMayLogInApprovesAKey(t *testing.T) {
	old := bound("", good, "")
	old.Spec.Contracts[0].SSHAuthorizedKeys = []string{"from the record"}
	for key, edit := range map[string]func(*socialweb.InfraSpec){
		"new":             func(s *socialweb.InfraSpec) { s.Contracts[0].SSHAuthorizedKeys = []string{"from the record", "new"} },
		"from the record": sending(socialweb.ContractApproval{SSHKeys: map[string]metav1.MicroTime{compute.KeyDigest("from the record"): metav1.NowMicro()}}),
	} {
		now, err := written("editor", old, edit)
		require.NoError(t, err)
		require.Empty(t, now.Spec.Approvals)
		now, err = written("ssh", old, edit)
		require.NoError(t, err)
		require.Len(t, now.Spec.Approvals[0].SSHKeys, 1)
		require.Contains(t, now.Spec.Approvals[0].SSHKeys, compute.KeyDigest(key))
		later, err := written("ssh", now, func(*socialweb.InfraSpec) {})
		require.NoError(t, err)
		require.Equal(t, now.Spec, later.Spec)
	}
}

func TestApprovalOfConnections(t *testing.T) {
	o := bound("", good, "")
	o.Spec.Contracts = append(o.Spec.Contracts, socialweb.Contract{Name: "db"})
	o.Status.Requests = []socialweb.ContractRequest{{Contract: "front", UID: "running"}}
	requiresLogin := func(edit func(*socialweb.InfraSpec)) socialweb.ContractApproval {
		t.Helper()
		_, err := written("editor", o, edit)
		require.True(t, apierrors.IsForbidden(err), "%v", err)
		o, err = written("ssh", o, edit)
		require.NoError(t, err)
		return approvalOf(&o.Spec, "front")
	}
	connect := func(port int32) func(*socialweb.InfraSpec) {
		return func(s *socialweb.InfraSpec) {
			s.Connections = []socialweb.Connection{{From: "front", To: "db", Port: port}}
		}
	}
	require.Equal(t, []types.UID{"running"}, requiresLogin(connect(1)).ConnectedGuests)
	approved := requiresLogin(func(s *socialweb.InfraSpec) { s.Contracts[0].Image = "other" }).Recipient
	require.Equal(t, recipientOf(&o.Spec, "front"), approved)

	o.Spec.Contracts[0].BidderDIDs = []string{evil} // an edit of the record
	require.Equal(t, approved, requiresLogin(connect(2)).Recipient)
	edited := recipientOf(&o.Spec, "front")
	require.Equal(t, edited, requiresLogin(sending(socialweb.ContractApproval{Recipient: edited})).Recipient)
	require.Equal(t, []types.UID{"adopted"}, requiresLogin(sending(socialweb.ContractApproval{ConnectedGuests: []types.UID{"adopted"}})).ConnectedGuests)
}

func TestOnlyAReaderApprovesAGuestForASecret(t *testing.T) {
	agree := sending(socialweb.ContractApproval{SecretGuests: []types.UID{"adopted"}})
	_, err := written("ssh", bound("token", good, ""), agree)
	require.True(t, apierrors.IsForbidden(err), "%v", err)
	o, err := written("secret", bound("token", good, ""), agree)
	require.NoError(t, err)
	require.Equal(t, []types.UID{"adopted"}, o.Spec.Approvals[0].SecretGuests)
	o, err = written("secret", o, func(s *socialweb.InfraSpec) { s.Secrets[0].SecretRef.Name = "other" })
	require.NoError(t, err)
	require.Empty(t, o.Spec.Approvals)
}

// A guest receives the keys of the contract to which its metadata points.
func TestReassigningAGuestRequiresALogin(t *testing.T) {
	old := &socialweb.ComputeContract{ObjectMeta: metav1.ObjectMeta{UID: "guest", OwnerReferences: []metav1.OwnerReference{{UID: "shop", Controller: new(true)}}}}
	relabeled, given := old.DeepCopy(), old.DeepCopy()
	relabeled.Labels, given.OwnerReferences[0].UID = map[string]string{socialweb.LabelContract: "other"}, "other"
	for _, c := range []*socialweb.ComputeContract{relabeled, given} {
		require.True(t, apierrors.IsForbidden(AdmitContract(byName, nil)(as("editor"), c, old)))
		require.NoError(t, AdmitContract(byName, nil)(as("ssh"), c, old))
	}
}

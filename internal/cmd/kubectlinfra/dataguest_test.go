package kubectlinfra

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// dataGuest is an Infra with the contract "db", whose guest is running and has two backups.
type dataGuest struct {
	plugin
	name string
}

func (p plugin) dataGuest(t *testing.T, name string) dataGuest {
	t.Helper()
	_, err := p.Client.SocialwebV1alpha1().Infras().Create(t.Context(), &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.InfraSpec{
		Private: new(true), Backups: []v1alpha1.ContractBackup{{Contract: "db"}},
		Contracts: []v1alpha1.Contract{{
			Name: "db", State: v1alpha1.ContractRequested, Replace: v1alpha1.ReplaceOnChange, Data: &v1alpha1.ContractData{Paths: []string{"/srv"}},
		}},
	}}, metav1.CreateOptions{})
	require.NoError(t, err)
	g := dataGuest{p, name}
	old := g.addGuest(t, "old", p.PDS.DID, v1alpha1.DataActive, 1)
	g.report(t, func(s *v1alpha1.InfraStatus) {
		s.Contracts = []v1alpha1.ContractStatus{{Name: "db", Phase: v1alpha1.ContractPhaseDeployed, Winner: p.PDS.DID}}
		s.Requests, s.Guests = old, []v1alpha1.ContractGuest{{Contract: "db", Award: "key"}}
		s.States = entry(v1alpha1.GuestRunning, v1alpha1.VerdictReached, "", "", "")
	})
	return g
}

// entry returns status.states for the contract db.
func entry(state v1alpha1.GuestState, verdict v1alpha1.Verdict, cause string, step v1alpha1.GuestStep, message string) []v1alpha1.GuestStatus {
	return []v1alpha1.GuestStatus{{Contract: "db", State: state, Verdict: verdict, Cause: cause, Step: step, Message: message, Since: metav1.Now()}}
}

// addGuest creates a ComputeContract, and returns its entry for the Infra's status.
func (g dataGuest) addGuest(t *testing.T, which, host string, role v1alpha1.DataRole, generation int64, changes ...func(*v1alpha1.ComputeContract)) []v1alpha1.ContractRequest {
	t.Helper()
	o := g.get(t, g.name)
	cc := &v1alpha1.ComputeContract{
		ObjectMeta: metav1.ObjectMeta{
			Name: g.name + "-" + which, Labels: map[string]string{v1alpha1.LabelName: g.name, v1alpha1.LabelContract: "db"},
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(o, v1alpha1.SchemeGroupVersion.WithKind("Infra"))},
		},
		Spec: v1alpha1.ComputeContractSpec{Data: o.Spec.Contracts[0].Data, Backup: &v1alpha1.BackupLocation{Repository: g.name + "/db"}, DataRole: role},
	}
	for _, change := range changes {
		change(cc)
	}
	cc, err := g.Client.SocialwebV1alpha1().ComputeContracts().Create(t.Context(), cc, metav1.CreateOptions{})
	require.NoError(t, err)
	g.status(t, which, func(s *v1alpha1.ComputeContractStatus) {
		s.Phase, s.Winner, s.Receipt = v1alpha1.ComputeHeld, host, &v1alpha1.ContractReceipt{URI: "at://" + host + "/computer.socialweb.market.receipt/3k"}
		if generation == 0 {
			s.Phase = v1alpha1.ComputeRequesting
		}
		s.Data = &v1alpha1.GuestDataStatus{Generation: generation, Backups: []v1alpha1.Backup{
			{ID: newerID, Time: metav1.NewTime(time.Now().Add(-5*time.Hour - time.Second)), Size: 3 << 20, Kind: v1alpha1.BackupManual, Generation: 1},
			{ID: olderID, Time: metav1.NewTime(time.Now().Add(-9 * time.Hour)), Kind: v1alpha1.BackupScheduled, Generation: 1, Inconsistent: true},
		}}
	})
	return []v1alpha1.ContractRequest{{Contract: "db", ComputeContract: cc.Name, UID: cc.UID}}
}

// report changes the Infra's status, and marks the present spec as observed.
func (g dataGuest) report(t *testing.T, change func(*v1alpha1.InfraStatus)) {
	t.Helper()
	generation := g.get(t, g.name).Generation
	g.observe(t, g.name, func(s *v1alpha1.InfraStatus) {
		s.ObservedGeneration = generation
		change(s)
	})
}

func (g dataGuest) guest(t *testing.T, which string) *v1alpha1.ComputeContract {
	t.Helper()
	cc, err := g.Client.SocialwebV1alpha1().ComputeContracts().Get(t.Context(), g.name+"-"+which, metav1.GetOptions{})
	require.NoError(t, err)
	return cc
}

// instructions returns the annotations of the old guest that instruct the controllers.
func (g dataGuest) instructions(t *testing.T) map[string]string {
	t.Helper()
	annotations := g.guest(t, "old").Annotations
	maps.DeleteFunc(annotations, func(key, _ string) bool { return !strings.HasPrefix(key, "infra.socialweb.computer/") })
	return annotations
}

func (g dataGuest) status(t *testing.T, which string, change func(*v1alpha1.ComputeContractStatus)) {
	t.Helper()
	require.NoError(t, retry.RetryOnConflict(retry.DefaultRetry, func() error {
		cc := g.guest(t, which)
		change(&cc.Status)
		_, err := g.Client.SocialwebV1alpha1().ComputeContracts().UpdateStatus(t.Context(), cc, metav1.UpdateOptions{})
		return err
	}))
}

func (g dataGuest) contract(t *testing.T) v1alpha1.Contract {
	t.Helper()
	return g.get(t, g.name).Spec.Contracts[0]
}

// typing runs a command on a terminal, at which the user gives the answer.
func (p plugin) typing(t *testing.T, answer string, args ...string) result {
	t.Helper()
	keyboard, terminal, err := pty.Open()
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = keyboard.Close(), terminal.Close() })
	_, err = keyboard.WriteString(answer)
	require.NoError(t, err)
	var out, errOut strings.Builder
	code := Run(t.Context(), append([]string{"--kubeconfig", p.Kubeconfig}, args...), Streams{In: terminal, Out: &out, Err: &errOut})
	return result{out.String(), errOut.String(), code}
}

func condition(kind string, status metav1.ConditionStatus, reason, message string) []metav1.Condition {
	return []metav1.Condition{{Type: kind, Status: status, Reason: reason, Message: message, LastTransitionTime: metav1.Now()}}
}

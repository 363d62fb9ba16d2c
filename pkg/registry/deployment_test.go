package registry_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/deployment"
)

func TestTableOfDeployments(t *testing.T) {
	spec := v1alpha1.InfraSpec{Contracts: []v1alpha1.Contract{{Name: "a"}, {Name: "b"}, {Name: "c"}}}
	published := v1alpha1.InfraStatus{
		Phase: v1alpha1.PhaseDeploying,
		Contracts: []v1alpha1.ContractStatus{
			{Name: "a", Phase: v1alpha1.ContractPhaseDeployed},
			{Name: "b", Phase: v1alpha1.ContractPhaseRequesting},
			{Name: "dropped", Phase: v1alpha1.ContractPhaseDeployed},
		},
		Record: &v1alpha1.RecordStatus{URI: "at://did:plc:x/computer.socialweb.infra/self", CID: "bafy", Direction: v1alpha1.DirectionPushed},
	}
	unread := v1alpha1.InfraStatus{
		Record:     &v1alpha1.RecordStatus{URI: "at://a/b/self"},
		Conditions: []metav1.Condition{{Type: v1alpha1.ConditionRecordValid, Status: metav1.ConditionFalse}},
	}
	stopped := v1alpha1.InfraStatus{Phase: v1alpha1.PhaseDeployed, Conditions: []metav1.Condition{
		{Type: "GuestStopped", Status: metav1.ConditionTrue}, {Type: "OnHold", Status: metav1.ConditionTrue},
	}}
	created := metav1.NewTime(time.Now().Add(-100 * 24 * time.Hour))
	wide := []any{"at://did:plc:x/computer.socialweb.infra/self", "bafy", "Pushed"}
	for name, c := range map[string]struct {
		list runtime.Object
		want [][]any
	}{
		"Infra": {
			list: &v1alpha1.InfraList{Items: []v1alpha1.Infra{
				{ObjectMeta: metav1.ObjectMeta{Name: "one", CreationTimestamp: created}, Spec: spec, Status: published},
				{ObjectMeta: metav1.ObjectMeta{Name: "two", CreationTimestamp: created}},
				{ObjectMeta: metav1.ObjectMeta{Name: "bad", CreationTimestamp: created}, Status: unread},
				{ObjectMeta: metav1.ObjectMeta{Name: "off", CreationTimestamp: created}, Status: stopped},
				{ObjectMeta: metav1.ObjectMeta{Name: "odd", CreationTimestamp: created}, Status: v1alpha1.InfraStatus{Phase: "a\u009bb"}},
			}},
			want: [][]any{
				append([]any{"one", "Deploying", "1/3", "1", "self", "100d"}, wide...),
				{"two", "<none>", "0/0", "0", "Private", "100d", "<none>", "<none>", "<none>"},
				{"bad", "<none>", "0/0", "0", "self,Invalid", "100d", "at://a/b/self", "<none>", "<none>"},
				{"off", "Deployed,OnHold", "0/0", "0", "Private", "100d", "<none>", "<none>", "<none>"},
				{"odd", `a\u009bb`, "0/0", "0", "Private", "100d", "<none>", "<none>", "<none>"},
			},
		},
		"EphemeralInfra": {
			list: &v1alpha1.EphemeralInfra{
				ObjectMeta: metav1.ObjectMeta{Name: "one", CreationTimestamp: created},
				Spec:       v1alpha1.EphemeralInfraSpec{InfraSpec: spec},
				Status:     v1alpha1.EphemeralInfraStatus{InfraStatus: published},
			},
			want: [][]any{append([]any{"one", "Deploying", "1/3", "1", "self", "100d"}, wide...)},
		},
	} {
		t.Run(name, func(t *testing.T) {
			k := deployment.Infra()
			if name == "EphemeralInfra" {
				k = deployment.EphemeralInfra()
			}
			table, err := k.Columns.ConvertToTable(t.Context(), c.list, &metav1.TableOptions{})
			if err != nil {
				t.Fatal(err)
			}
			var head []string
			for _, d := range table.ColumnDefinitions {
				head = append(head, d.Name)
			}
			if want := []string{"Name", "Phase", "Contracts", "Up-to-date", "Record", "Age", "URI", "CID", "Direction"}; !reflect.DeepEqual(head, want) {
				t.Errorf("head %v, want %v", head, want)
			}
			var rows [][]any
			for _, r := range table.Rows {
				rows = append(rows, r.Cells)
			}
			if !reflect.DeepEqual(rows, c.want) {
				t.Errorf("rows %v, want %v", rows, c.want)
			}
			table, err = k.Columns.ConvertToTable(t.Context(), c.list, &metav1.TableOptions{NoHeaders: true})
			if err != nil || len(table.ColumnDefinitions) != 0 || len(table.Rows) != len(c.want) {
				t.Errorf("without headers: %d columns, %d rows, %v", len(table.ColumnDefinitions), len(table.Rows), err)
			}
		})
	}
}

func TestPhaseColumnShowsProblemsOfGuests(t *testing.T) {
	failed := func(state v1alpha1.GuestState, cause string) v1alpha1.GuestStatus {
		return v1alpha1.GuestStatus{State: state, Verdict: v1alpha1.VerdictFailed, Cause: cause}
	}
	for want, states := range map[string][]v1alpha1.GuestStatus{
		"Deployed":                    {{State: v1alpha1.GuestRunning}, {State: v1alpha1.GuestStaged}},
		"Deployed,Unreachable,Ending": {{State: v1alpha1.GuestUnreachable}, {State: v1alpha1.GuestEnding}, {State: v1alpha1.GuestUnreachable}},
		"Deployed,NotBackedUp":        {{State: v1alpha1.GuestRunning, BackupProblem: &v1alpha1.BackupProblem{Reason: "Overdue"}}},
		"Deployed,Stopped,Suspended":  {{State: v1alpha1.GuestStopped}, failed(v1alpha1.GuestSuspended, "Suspended")},
		"Deployed,ReplacementFailed":  {failed(v1alpha1.GuestChanged, "ReplacementFailed")},
		"Deploying":                   {{State: v1alpha1.GuestStarting}},
		"Deploying,Denied":            {failed(v1alpha1.GuestDenied, "Forbidden")},
		"Ending,Complete,Failed":      {{State: v1alpha1.GuestComplete}, failed(v1alpha1.GuestFailed, "JobFailed")},
	} {
		phase, _, _ := strings.Cut(want, ",")
		status := v1alpha1.InfraStatus{Phase: v1alpha1.DeploymentPhase(phase), States: states}
		infra := deployment.Infra().Columns.Narrow[0].Cell(&v1alpha1.Infra{Status: status})
		job := deployment.EphemeralInfra().Columns.Narrow[0].Cell(&v1alpha1.EphemeralInfra{Status: v1alpha1.EphemeralInfraStatus{InfraStatus: status}})
		if infra != want || job != want {
			t.Errorf("phase = %q for an Infra and %q for an EphemeralInfra, want %q", infra, job, want)
		}
	}
}

// Converting a list to a table keeps the list's metadata, which clients need for paging and
// watching.
func TestTableOfAListKeepsItsMetadata(t *testing.T) {
	left := int64(7)
	list := &v1alpha1.InfraList{ListMeta: metav1.ListMeta{ResourceVersion: "42", Continue: "next", RemainingItemCount: &left}}
	table, err := deployment.Infra().Columns.ConvertToTable(t.Context(), list, nil)
	if err != nil {
		t.Fatal(err)
	}
	if table.ResourceVersion != "42" || table.Continue != "next" || table.RemainingItemCount != &left {
		t.Errorf("metadata = %+v, want the list's metadata", table.ListMeta)
	}
}

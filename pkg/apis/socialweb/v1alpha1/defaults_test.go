package v1alpha1

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/runtime"
)

func int32p(n int32) *int32 { return &n }

func TestDefaults(t *testing.T) {
	scheme := runtime.NewScheme()
	// The test does not convert objects, so the scheme needs only this version's types.
	if err := AddToScheme(scheme); err != nil {
		t.Fatal(err)
	}
	mine := &CredentialsReference{Name: "mine"}
	cases := []struct {
		name     string
		in, want runtime.Object
	}{
		{"empty infra", &Infra{}, &Infra{}},
		{
			"contract and binding",
			&Infra{Spec: InfraSpec{Contracts: []Contract{{Name: "a"}, {Name: "b", State: ContractReleased}}, Record: &RecordBinding{}}},
			&Infra{Spec: InfraSpec{
				Contracts: []Contract{{Name: "a", State: ContractStaged}, {Name: "b", State: ContractReleased}},
				Record:    &RecordBinding{DeletionPolicy: DeletionDelete},
			}},
		},
		{
			"explicit Retain is kept",
			&Infra{Spec: InfraSpec{Record: &RecordBinding{DeletionPolicy: DeletionRetain}}},
			&Infra{Spec: InfraSpec{Record: &RecordBinding{DeletionPolicy: DeletionRetain}}},
		},
		{
			"ephemeral",
			&EphemeralInfra{Spec: EphemeralInfraSpec{InfraSpec: InfraSpec{Contracts: []Contract{{Name: "a"}}}}},
			&EphemeralInfra{Spec: EphemeralInfraSpec{
				InfraSpec:  InfraSpec{Contracts: []Contract{{Name: "a", State: ContractStaged}}},
				TTLSeconds: int32p(3600), EndWhen: EndComplete,
			}},
		},
		{
			"an explicit zero is not a default",
			&EphemeralInfra{Spec: EphemeralInfraSpec{TTLSeconds: int32p(0), EndWhen: EndDeadline}},
			&EphemeralInfra{Spec: EphemeralInfraSpec{TTLSeconds: int32p(0), EndWhen: EndDeadline}},
		},
		{
			"items of a list",
			&InfraList{Items: []Infra{{Spec: InfraSpec{Contracts: []Contract{{Name: "a"}}}}}},
			&InfraList{Items: []Infra{{Spec: InfraSpec{Contracts: []Contract{{Name: "a", State: ContractStaged}}}}}},
		},
		{"collection", &InfraCollection{}, &InfraCollection{Spec: InfraCollectionSpec{MaxItems: int32p(1000)}}},
		{"explicit maxItems is kept", &EphemeralInfraCollection{Spec: InfraCollectionSpec{MaxItems: int32p(1)}}, &EphemeralInfraCollection{Spec: InfraCollectionSpec{MaxItems: int32p(1)}}},
		{"compute contract", &ComputeContract{}, &ComputeContract{}},
		{
			"repository",
			&AtprotoRepo{Spec: AtprotoRepoSpec{CredentialsRef: mine}},
			&AtprotoRepo{Spec: AtprotoRepoSpec{CredentialsRef: mine, Access: AccessReadWrite, EventSource: EventSourceAuto, StaleReads: StaleReadsDeny}},
		},
		{
			"repository without credentials",
			&AtprotoRepo{},
			&AtprotoRepo{Spec: AtprotoRepoSpec{Access: AccessReadWrite, EventSource: EventSourceAuto, StaleReads: StaleReadsAllow}},
		},
		{
			"repository with read access",
			&AtprotoRepo{Spec: AtprotoRepoSpec{CredentialsRef: mine, Access: AccessRead}},
			&AtprotoRepo{Spec: AtprotoRepoSpec{CredentialsRef: mine, Access: AccessRead, EventSource: EventSourceAuto, StaleReads: StaleReadsAllow}},
		},
		{
			"repository with explicit values",
			&AtprotoRepo{Spec: AtprotoRepoSpec{Access: AccessNone, EventSource: EventSourcePoll, StaleReads: StaleReadsAllow}},
			&AtprotoRepo{Spec: AtprotoRepoSpec{Access: AccessNone, EventSource: EventSourcePoll, StaleReads: StaleReadsAllow}},
		},
	}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			scheme.Default(tc.in)
			if diff := cmp.Diff(tc.want, tc.in); diff != "" {
				t.Errorf("defaults differ (-want +got):\n%s", diff)
			}
			again := tc.in.DeepCopyObject()
			scheme.Default(again)
			if diff := cmp.Diff(tc.in, again); diff != "" {
				t.Errorf("a second defaulting changes the object:\n%s", diff)
			}
		})
	}
}

package generated_test

import (
	"context"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/kube-openapi/pkg/common"
	"k8s.io/kube-openapi/pkg/validation/spec"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	applyv1alpha1 "socialweb.computer/infra-apiserver/pkg/generated/applyconfiguration/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/fake"
	"socialweb.computer/infra-apiserver/pkg/generated/informers/externalversions"
	"socialweb.computer/infra-apiserver/pkg/generated/openapi"
)

const definitionPrefix = "computer.socialweb.infra-apiserver.pkg.apis.socialweb.v1alpha1."

// definitions returns the OpenAPI definitions of the group's types by name.
func definitions() map[string]common.OpenAPIDefinition {
	all := openapi.GetOpenAPIDefinitions(func(name string) spec.Ref { return spec.MustCreateRef("#/definitions/" + name) })
	out := map[string]common.OpenAPIDefinition{}
	for name, def := range all {
		if short, ok := strings.CutPrefix(name, definitionPrefix); ok {
			out[short] = def
		}
	}
	return out
}

// TestListsHaveMergeRules checks the list type of every list. Server-side apply replaces an atomic
// list, and merges a map list by key.
func TestListsHaveMergeRules(t *testing.T) {
	want := map[string]string{
		"InfraSpec.contracts":                     "map",
		"InfraSpec.secrets":                       "map",
		"EphemeralInfraSpec.contracts":            "map",
		"EphemeralInfraSpec.secrets":              "map",
		"InfraStatus.contracts":                   "map",
		"InfraStatus.conditions":                  "map",
		"EphemeralInfraStatus.contracts":          "map",
		"EphemeralInfraStatus.conditions":         "map",
		"AtprotoRepoStatus.conditions":            "map",
		"AtprotoRepoStatus.notified":              "atomic",
		"HTTPSStatus.failures":                    "atomic",
		"RecordBinding.eventSourceRefs":           "atomic",
		"InfraCollectionSpec.eventSourceRefs":     "atomic",
		"InfraStatus.requests":                    "map",
		"EphemeralInfraStatus.requests":           "map",
		"InfraStatus.replacements":                "map",
		"EphemeralInfraStatus.replacements":       "map",
		"InfraStatus.guests":                      "atomic",
		"EphemeralInfraStatus.guests":             "atomic",
		"ContractGuest.endpoints":                 "atomic",
		"InfraCollectionStatus.children":          "atomic",
		"InfraCollectionStatus.conditions":        "map",
		"ComputeContractStatus.conditions":        "map",
		"ComputeContractSpec.bidderDids":          "atomic",
		"ComputeContractSpec.denyBidderDids":      "atomic",
		"ComputeContractSpec.sshAuthorizedKeys":   "atomic",
		"ComputeContractSpec.policyArgs":          "atomic",
		"SSHCertificateRequestStatus.sshHostKeys": "atomic",
		"ContractAttempt.bids":                    "atomic",
		"AttemptUndelete.sshHostKeys":             "atomic",
		"ContractAttempt.failedBidders":           "atomic",
		"ComputeContractStatus.endpoints":         "map",
		"ComputeContractStatus.closedPorts":       "set",
		"ComputeContractStatus.tlsOnlyPorts":      "set",
		"ComputeContractStatus.sshHostKeys":       "atomic",
		"ComputeContractSpec.ports":               "map",
		"Contract.ports":                          "map",
		"Contract.bidderDids":                     "atomic",
		"Contract.denyBidderDids":                 "atomic",
		"Contract.sshAuthorizedKeys":              "atomic",
		"Contract.policyArgs":                     "atomic",
		"InfraSpec.backups":                       "map",
		"InfraSpec.approvals":                     "map",
		"EphemeralInfraSpec.backups":              "map",
		"EphemeralInfraSpec.approvals":            "map",
		"InfraSpec.routes":                        "map",
		"EphemeralInfraSpec.routes":               "map",
		"InfraSpec.tcpRoutes":                     "map",
		"EphemeralInfraSpec.tcpRoutes":            "map",
		"InfraStatus.tcpRoutes":                   "atomic",
		"EphemeralInfraStatus.tcpRoutes":          "atomic",
		"InfraSpec.connections":                   "atomic",
		"EphemeralInfraSpec.connections":          "atomic",
		"ContractApproval.connectedGuests":        "atomic",
		"ContractApproval.secretGuests":           "atomic",
		"InfraSpec.checks":                        "atomic",
		"EphemeralInfraSpec.checks":               "atomic",
		"ComputeContractSpec.checks":              "atomic",
		"ExternalEdit.fields":                     "atomic",
		"ExecCheck.command":                       "atomic",
		"HTTPGetCheck.httpHeaders":                "atomic",
		"InfraStatus.states":                      "atomic",
		"EphemeralInfraStatus.states":             "atomic",
		"InfraStatus.losses":                      "atomic",
		"EphemeralInfraStatus.losses":             "atomic",
		"Route.links":                             "map",
		"InfraStatus.data":                        "map",
		"EphemeralInfraStatus.data":               "map",
		"ContractData.exclude":                    "atomic",
		"GuestDataStatus.missingPaths":            "atomic",
		"GuestDataStatus.listeningPorts":          "atomic",
		"GuestDataStatus.unsavedMounts":           "atomic",
		"GuestDataStatus.takenPorts":              "atomic",
		"PreviousGuest.bidderDids":                "atomic",
		"PreviousGuest.sshAuthorizedKeys":         "atomic",
		"PreviousGuest.ports":                     "atomic",
		"ContractData.paths":                      "atomic",
		"ContractDataStatus.backups":              "atomic",
		"GuestDataStatus.backups":                 "atomic",
		"GuestDataStatus.appliedFrom":             "atomic",
	}
	for name, def := range definitions() {
		if strings.HasSuffix(name, "List") {
			continue
		}
		for field, prop := range def.Schema.Properties {
			if !prop.Type.Contains("array") {
				continue
			}
			at := name + "." + field
			if got := prop.Extensions["x-kubernetes-list-type"]; got != want[at] {
				t.Errorf("%s: list type %v, want %q", at, got, want[at])
			}
			delete(want, at)
		}
	}
	for at := range want {
		t.Errorf("%s is not a list", at)
	}
}

func TestFakeClientApplies(t *testing.T) {
	ctx := context.Background()
	infras := fake.NewClientset().SocialwebV1alpha1().Infras()
	apply := func(manager, contract string) (*v1alpha1.Infra, error) {
		config := applyv1alpha1.Infra("web").WithSpec(applyv1alpha1.InfraSpec().
			WithContracts(applyv1alpha1.Contract().WithName(contract).WithState(v1alpha1.ContractStaged)))
		return infras.Apply(ctx, config, metav1.ApplyOptions{FieldManager: manager})
	}
	if _, err := apply("one", "front"); err != nil {
		t.Fatal(err)
	}
	infra, err := apply("two", "back")
	if err != nil {
		t.Fatal(err)
	}
	if c := infra.Spec.Contracts; len(c) != 2 {
		t.Errorf("contracts = %v, want one from each of the two managers", c)
	}
	extracted, err := applyv1alpha1.ExtractInfra(infra, "two")
	if err != nil {
		t.Fatal(err)
	}
	if extracted.Spec == nil || len(extracted.Spec.Contracts) != 1 {
		t.Errorf("the extracted configuration lacks the contracts: %+v", extracted)
	}
}

func TestInformerAndLister(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	client := fake.NewClientset(
		&v1alpha1.EphemeralInfra{ObjectMeta: metav1.ObjectMeta{Name: "job"}},
		&v1alpha1.AtprotoRepo{ObjectMeta: metav1.ObjectMeta{Name: "main"}},
	)
	factory := externalversions.NewSharedInformerFactory(client, 0)
	jobs := factory.Socialweb().V1alpha1().EphemeralInfras().Lister()
	repos := factory.Socialweb().V1alpha1().AtprotoRepos().Lister()
	factory.Start(ctx.Done())
	defer factory.Shutdown()
	defer cancel()
	for kind, synced := range factory.WaitForCacheSync(ctx.Done()) {
		if !synced {
			t.Fatalf("%v never synced", kind)
		}
	}
	if _, err := jobs.Get("job"); err != nil {
		t.Error(err)
	}
	if all, err := repos.List(labels.Everything()); err != nil || len(all) != 1 {
		t.Errorf("List = %v, %v, want one AtprotoRepo", all, err)
	}
}

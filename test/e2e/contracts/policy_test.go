//go:build e2e

package contracts

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// These are the error messages of the two policies in the example.
const (
	contractTooLarge   = "spec.resources.cpu must be at most 8"
	deploymentTooLarge = "resources.cpu of a requested contract must be at most 8"
)

func cpus(n string) *v1alpha1.ComputeResources {
	return &v1alpha1.ComputeResources{CPU: new(resource.MustParse(n))}
}

func requestedWith(name, cpu string) v1alpha1.Contract {
	return v1alpha1.Contract{Name: name, State: v1alpha1.ContractRequested, Resources: cpus(cpu)}
}

// The example admission policy denies a large guest, regardless of how the guest is requested.
// Existing objects that violate the policy can still be edited, released and deleted.
func TestExamplePolicy(t *testing.T) {
	t.Parallel()
	alice, f, k := plane.Account(t, "alice"), plane.Fulfiller(t), plane.Kubectl(t)
	older := bound(t, "", func(o *v1alpha1.Infra) {
		o.Spec.Contracts = []v1alpha1.Contract{requestedWith("web", "16"), requestedWith("db", "16")}
	})
	f.Serve(t, older)
	awaitInfra(t, older, inPhase(v1alpha1.PhaseDeployed, "web=Deployed", "db=Deployed"))
	applyExamplePolicy(t)

	t.Log("request a large guest in the record")
	edited := bound(t, "", func(o *v1alpha1.Infra) { o.Spec.Contracts[0] = requestedWith("web", "8") })
	f.Serve(t, edited)
	awaitRecord(t, alice, harness.InfraCollection, edited, hasPhase("deployed", "web=deployed"))
	_, err := alice.Edit(t.Context(), harness.InfraCollection, edited, func(value map[string]any) {
		value["contracts"] = append(value["contracts"].([]any), map[string]any{"name": "big", "state": "requested", "resources": map[string]any{"cpu": "8001m"}})
	})
	require.NoError(t, err)
	awaitInfra(t, edited, func(o *v1alpha1.Infra) error {
		if c := meta.FindStatusCondition(o.Status.Conditions, v1alpha1.ConditionContractsAdmitted); c == nil || !strings.Contains(c.Message, contractTooLarge) {
			return fmt.Errorf("ContractsAdmitted is %+v, want the policy's message", c)
		}
		return nil
	})
	require.Equal(t, "web", k.Run(t, "get", "cc", "-l", v1alpha1.LabelName+"="+edited, "-o", `jsonpath={.items[*].metadata.labels.infra\.socialweb\.computer/contract}`))

	t.Log("change the objects that violate the policy")
	patch := func(contract string) []string {
		return []string{"patch", "infra", older, "-p", `{"spec":{"contracts":[` + contract + `]}}`}
	}
	k.Run(t, "label", "infra", older, edited, "team=a")
	require.Contains(t, k.Fails(t, "", patch(`{"name":"web","resources":{"cpu":"32"}}`)...), deploymentTooLarge)
	k.Run(t, patch(`{"name":"web","state":"Released"}`)...)
	k.Run(t, "wait", "infra", older, `--for=jsonpath={.status.contracts[?(@.name=="web")].phase}=Released`, "--timeout=3m")
	require.Contains(t, k.Fails(t, "", patch(`{"name":"new","state":"Requested","resources":{"cpu":9}}`)...), deploymentTooLarge)
	k.Run(t, "delete", "infra", older, edited, "--timeout=3m")
}

// applyExamplePolicy returns when every replica enforces both policies.
func applyExamplePolicy(t *testing.T) {
	t.Helper()
	k, file := plane.Kubectl(t), filepath.Join(plane.Manifest(".."), "example", "admission", "guest-size.yaml")
	k.Run(t, "apply", "--server-side", "--validate=strict", "-f", file)
	t.Cleanup(func() { k.Run(t, "delete", "-f", file) })

	object, dryRun := metav1.ObjectMeta{Name: harness.Name(t)}, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}
	job := &v1alpha1.EphemeralInfra{ObjectMeta: object}
	job.Spec.Contracts, job.Spec.TTLSeconds = []v1alpha1.Contract{requestedWith("web", "9")}, new(int32(3600))
	for _, r := range plane.Replicas {
		api := harness.NewClients(t, r.Direct(plane.Config())).Infra.SocialwebV1alpha1()
		harness.Eventually(t, func(ctx context.Context) error {
			_, err := api.ComputeContracts().Create(ctx, &v1alpha1.ComputeContract{ObjectMeta: object, Spec: v1alpha1.ComputeContractSpec{Resources: cpus("9")}}, dryRun)
			if err == nil || !strings.Contains(err.Error(), contractTooLarge) {
				return fmt.Errorf("%s does not deny a large ComputeContract: %w", r.Name, err)
			}
			if _, err = api.EphemeralInfras().Create(ctx, job, dryRun); err == nil || !strings.Contains(err.Error(), deploymentTooLarge) {
				return fmt.Errorf("%s does not deny a large EphemeralInfra: %w", r.Name, err)
			}
			return nil
		})
		_, err := api.ComputeContracts().Create(t.Context(), &v1alpha1.ComputeContract{ObjectMeta: object}, dryRun)
		require.NoError(t, err, "a ComputeContract without a size")
		_, err = api.Infras().Create(t.Context(), &v1alpha1.Infra{ObjectMeta: object}, dryRun)
		require.NoError(t, err, "an Infra without contracts")
	}
}

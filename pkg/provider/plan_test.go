package provider

import (
	"reflect"
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

func TestWorkloadsReproduceThePlan(t *testing.T) {
	plan := func(workloads []v1alpha1.Workload) *Plan {
		return NewPlan(&Deployment{Ref: Ref{Identity: "web"}, Spec: &v1alpha1.ManagedDeploymentSpec{Workloads: workloads}})
	}
	want := plan([]v1alpha1.Workload{{Name: "plain"}, {
		Name: "full", Image: "debian", Replicas: new(int32(3)),
		CPU: new(resource.MustParse("1500m")), Memory: new(resource.MustParse("1G")), Storage: new(resource.MustParse("3Gi")),
		Ports:            []v1alpha1.WorkloadPort{{Name: "http", Port: 80}},
		SecretReferences: []v1alpha1.SecretReference{{Store: "kubernetes", Name: "key", Version: "2"}},
	}})
	if got := plan(want.Workloads()); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

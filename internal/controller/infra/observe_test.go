package infra

import (
	"context"
	"fmt"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// countingAPI serves ComputeContracts, and counts the get and list requests.
type countingAPI struct {
	API
	contracts    []*v1alpha1.ComputeContract
	reads, lists int
}

func (a *countingAPI) Contract(_ context.Context, _, name string) (*v1alpha1.ComputeContract, error) {
	a.reads++
	for _, cc := range a.contracts {
		if cc.Name == name {
			return cc, nil
		}
	}
	return nil, apierrors.NewNotFound(v1alpha1.Resource("computecontracts"), name)
}

func (a *countingAPI) ContractsOf(context.Context, *lifecycle.Deployment) ([]*v1alpha1.ComputeContract, error) {
	a.lists++
	return a.contracts, nil
}

// If many ComputeContracts were just requested, the controller fetches them with one list request.
// If there are only a few, it fetches each one individually. It also fetches a ComputeContract
// individually if the list response omits it.
func TestManyContractsAreListed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ requested, gone, reads, lists int }{
		{requested: 1, reads: 1},
		{requested: listThreshold - 1, reads: listThreshold - 1},
		{requested: listThreshold, lists: 1},
		{requested: 100, lists: 1},
		{requested: 100, gone: 2, reads: 2, lists: 1},
	} {
		t.Run(fmt.Sprintf("%d, %d gone", c.requested, c.gone), func(t *testing.T) {
			t.Parallel()
			d := &lifecycle.Deployment{Kind: lifecycle.KindInfra, ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "web"}}
			var all []*v1alpha1.ComputeContract
			for i := range c.requested {
				name := fmt.Sprint("c", i)
				d.Spec.Contracts = append(d.Spec.Contracts, v1alpha1.Contract{Name: name, State: v1alpha1.ContractRequested})
				d.Status.Requests = append(d.Status.Requests, v1alpha1.ContractRequest{Contract: name, ComputeContract: "infra-web-" + name})
				all = append(all, &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Name: "infra-web-" + name, UID: types.UID(name)}})
			}
			api := &countingAPI{contracts: all[c.gone:]}
			r := &reconciler{api: api, cache: &fakeCache{contracts: all}, clock: clock.RealClock{}}
			o, err := r.observe(t.Context(), Key{lifecycle.KindInfra, "default", "web"}, d)
			if err != nil {
				t.Fatal(err)
			}
			if api.reads != c.reads || api.lists != c.lists {
				t.Errorf("%d reads and %d lists, want %d and %d", api.reads, api.lists, c.reads, c.lists)
			}
			for i, cc := range all {
				if found := o.Found[fmt.Sprint("c", i)]; (found == cc) != (i >= c.gone) {
					t.Errorf("%s: found %v, want it to be found only if it exists", cc.Name, found)
				}
			}
		})
	}
}

package computecontract

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

type oneObject struct{ runtime.Object }

func (o oneObject) Get(context.Context, string, *metav1.GetOptions) (runtime.Object, error) {
	return o.Object, nil
}

// Permission to write an Infra's status must not open the guest of another object.
func TestInfraOpensOnlyItsOwnGuests(t *testing.T) {
	infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "web"}}
	infra.Spec.Contracts = []v1alpha1.Contract{{Name: "vm"}}
	infra.Status.Requests = []v1alpha1.ContractRequest{{Contract: "vm", ComputeContract: "guest", UID: "listed"}}
	for name, tt := range map[string]struct {
		uid, owner types.UID
		found      bool
	}{
		"own guest":             {"listed", "web", true},
		"another Infra's guest": {"listed", "db", false},
		"guest without owner":   {"listed", "", false},
		"name that was reused":  {"other", "web", false},
	} {
		t.Run(name, func(t *testing.T) {
			cc := &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Name: "guest", UID: tt.uid}}
			if tt.owner != "" {
				owner := &metav1.ObjectMeta{Name: string(tt.owner), UID: tt.owner}
				cc.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(owner, v1alpha1.SchemeGroupVersion.WithKind("Infra"))}
			}
			got, err := ByInfra(oneObject{infra}, oneObject{cc})(t.Context(), "web", "", false)
			if tt.found {
				require.NoError(t, err)
				require.Same(t, cc, got)
			} else {
				require.True(t, apierrors.IsConflict(err), "got %v, %v", got, err)
			}
		})
	}
}

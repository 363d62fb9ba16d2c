//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// Backup tools restore an object in two steps (vmware-tanzu/velero#1241, #1943). They create the
// object without its UID and status, and then write the status. This must work both if the object's
// record was deleted and if the record still exists. An existing record becomes the record of the
// restored object.
func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	infras := plane.Admin().Infra.SocialwebV1alpha1().Infras()
	for _, policy := range []v1alpha1.DeletionPolicy{v1alpha1.DeletionDelete, v1alpha1.DeletionRetain} {
		t.Run(string(policy), func(t *testing.T) {
			t.Parallel()
			name := plane.Infra(t, func(o *v1alpha1.Infra) {
				o.Labels, o.Annotations = map[string]string{"l": "v"}, map[string]string{"a": "v"}
				o.Spec.Secrets = []v1alpha1.ContractSecret{{Contract: "web", SecretRef: v1alpha1.SecretReference{Name: "s", Namespace: "default"}}}
				o.Spec.Record = &v1alpha1.RecordBinding{RepoRef: v1alpha1.RepoReference{Name: harness.RepoName}, DeletionPolicy: policy}
			})
			if _, err := infras.Patch(t.Context(), name, types.MergePatchType, []byte(`{"status":{"phase":"Deployed"}}`), metav1.PatchOptions{}, "status"); err != nil {
				t.Fatal(harness.Explain(err))
			}
			saved := plane.Kubectl(t).Run(t, "get", "infras.socialweb.computer", name, "-o", "json")
			if err := infras.Delete(t.Context(), name, metav1.DeleteOptions{}); err != nil {
				t.Fatal(harness.Explain(err))
			}
			var old v1alpha1.Infra
			if err := json.Unmarshal([]byte(saved), &old); err != nil {
				t.Fatal(err)
			}
			again := &v1alpha1.Infra{
				TypeMeta:   old.TypeMeta,
				ObjectMeta: metav1.ObjectMeta{Name: old.Name, Labels: old.Labels, Annotations: old.Annotations},
				Spec:       *old.Spec.DeepCopy(),
			}
			restored, err := infras.Create(t.Context(), again, metav1.CreateOptions{})
			if err != nil {
				t.Fatal(harness.Explain(err))
			}
			if restored.UID == old.UID || restored.Status.Phase != "" {
				t.Errorf("uid = %s (was %s), phase = %q; want a new UID and no phase", restored.UID, old.UID, restored.Status.Phase)
			}
			if !reflect.DeepEqual(restored.Spec, old.Spec) || !reflect.DeepEqual(restored.Labels, old.Labels) || restored.Annotations["a"] != "v" {
				t.Errorf("restored object = %+v\nwant the spec and metadata of %+v", restored, old)
			}
			status := fmt.Appendf(nil, `{"status":{"phase":%q}}`, old.Status.Phase)
			o, err := infras.Patch(t.Context(), name, types.MergePatchType, status, metav1.PatchOptions{}, "status")
			if err != nil || o.Status.Phase != old.Status.Phase {
				t.Errorf("restoring the status returned %v, %+v; want the saved phase", harness.Explain(err), o)
			}
			if r := read(t, name); r["description"] != old.Spec.Description {
				t.Errorf("record = %v, want the saved description", r)
			}
		})
	}
}

package harness

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

// Family is a fixture for garbage collection tests. It consists of an Infra that owns another Infra
// and a ConfigMap. All three are deleted when the test ends.
type Family struct {
	// Name is the name of the owner and of the ConfigMap.
	Name string
	// Ref refers to the owner.
	Ref metav1.OwnerReference

	plane            *Plane
	child, configMap types.UID
}

// holdFinalizer blocks the deletion of a dependent.
const holdFinalizer = "e2e.test/hold"

// Family creates an owner and both of its dependents.
func (p *Plane) Family(t testing.TB) *Family {
	t.Helper()
	f := p.FamilyNamed(Name(t))
	f.NewOwner(t)
	f.NewDependents(t, f.Ref)
	if p.ControllerManager != nil {
		f.awaitCollector(t)
	}
	return f
}

// awaitCollector waits until the garbage collector has seen both dependents. The collector has a
// separate watch for each resource, so it could see the owner's deletion before it sees a
// dependent. It would then finish deleting the owner and ignore that dependent.
func (f *Family) awaitCollector(t testing.TB) {
	t.Helper()
	p := f.plane
	c := rest.CopyConfig(p.Config())
	c.Host = "https://" + p.net.addr(controllerManagerHost, controllerManagerPort)
	query := url.Values{"uid": {string(f.child), string(f.configMap)}}
	Eventually(t, func(ctx context.Context) error {
		graph, err := get(ctx, c, "/debug/controllers/garbage-collector-controller/graph?"+query.Encode())
		if err != nil {
			return err
		}
		for _, uid := range query["uid"] {
			if !strings.Contains(graph, uid) {
				return fmt.Errorf("the collector has not seen %s: %s", uid, graph)
			}
		}
		return nil
	})
}

// FamilyNamed returns a Family without creating any of its objects.
func (p *Plane) FamilyNamed(name string) *Family { return &Family{Name: name, plane: p} }

// Infras returns the admin's client for Infras.
func (f *Family) Infras() typed.InfraInterface {
	return f.plane.Admin().Infra.SocialwebV1alpha1().Infras()
}

// ConfigMaps returns the admin's client for ConfigMaps in the family's namespace.
func (f *Family) ConfigMaps() corev1client.ConfigMapInterface {
	return f.plane.Admin().Core.CoreV1().ConfigMaps(metav1.NamespaceDefault)
}

// Child returns the name of the dependent Infra.
func (f *Family) Child() string { return f.Name + "-child" }

// NewOwner creates the owner.
func (f *Family) NewOwner(t testing.TB) {
	t.Helper()
	o, err := f.Infras().Create(t.Context(), NewInfra(f.Name), metav1.CreateOptions{})
	if err != nil {
		t.Fatal(Explain(err))
	}
	t.Cleanup(func() { f.plane.RemoveInfra(t, f.Name) })
	f.Ref = metav1.OwnerReference{
		APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: "Infra", Name: o.Name, UID: o.UID, BlockOwnerDeletion: ptr.To(true),
	}
}

// NewInfra creates the dependent Infra.
func (f *Family) NewInfra(t testing.TB, ref metav1.OwnerReference) {
	t.Helper()
	child := NewInfra(f.Child())
	child.OwnerReferences = []metav1.OwnerReference{ref}
	child, err := f.Infras().Create(t.Context(), child, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(Explain(err))
	}
	f.child = child.UID
	t.Cleanup(func() { f.plane.RemoveInfra(t, f.Child()) })
}

// NewDependents creates both dependents with the given owner reference.
func (f *Family) NewDependents(t testing.TB, ref metav1.OwnerReference) {
	t.Helper()
	f.NewInfra(t, ref)
	cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: f.Name, OwnerReferences: []metav1.OwnerReference{ref}}}
	cm, err := f.ConfigMaps().Create(t.Context(), cm, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	f.configMap = cm.UID
	t.Cleanup(func() {
		err := f.ConfigMaps().Delete(context.WithoutCancel(t.Context()), f.Name, metav1.DeleteOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			t.Error(err)
		}
	})
}

// Remove deletes the owner.
func (f *Family) Remove(t testing.TB, how metav1.DeletionPropagation) {
	t.Helper()
	if err := f.Infras().Delete(t.Context(), f.Name, metav1.DeleteOptions{PropagationPolicy: &how}); err != nil {
		t.Fatal(Explain(err))
	}
}

// DeleteRecord deletes an Infra's record directly in the PDS.
func (f *Family) DeleteRecord(t testing.TB, rkey string) {
	t.Helper()
	if _, err := f.plane.Repo.DeleteRecord(t.Context(), atproto.Key{Collection: InfraCollection, RKey: rkey}, atproto.Swap{Any: true}); err != nil {
		t.Fatal(err)
	}
}

// Hold adds a finalizer that blocks the deletion of the ConfigMap until Release is called.
func (f *Family) Hold(t testing.TB) {
	t.Helper()
	f.finalizers(t, fmt.Sprintf("[%q]", holdFinalizer))
}

// Release removes the finalizer that Hold added.
func (f *Family) Release(t testing.TB) {
	t.Helper()
	f.finalizers(t, "null")
}

func (f *Family) finalizers(t testing.TB, list string) {
	t.Helper()
	patch := fmt.Appendf(nil, `{"metadata":{"finalizers":%s}}`, list)
	if _, err := f.ConfigMaps().Patch(t.Context(), f.Name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
}

// Gone waits until both dependents are deleted.
func (f *Family) Gone(t testing.TB) {
	t.Helper()
	Eventually(t, func(ctx context.Context) error {
		return errors.Join(IsGone(f.InfraErr(ctx)), IsGone(f.ConfigMapErr(ctx)))
	})
}

// OwnerErr gets the owner and returns the request's error.
func (f *Family) OwnerErr(ctx context.Context) error {
	_, err := f.Infras().Get(ctx, f.Name, metav1.GetOptions{})
	return err
}

// InfraErr gets the dependent Infra and returns the request's error.
func (f *Family) InfraErr(ctx context.Context) error {
	_, err := f.Infras().Get(ctx, f.Child(), metav1.GetOptions{})
	return err
}

// ConfigMapErr gets the ConfigMap and returns the request's error.
func (f *Family) ConfigMapErr(ctx context.Context) error {
	_, err := f.ConfigMaps().Get(ctx, f.Name, metav1.GetOptions{})
	return err
}

// IsGone takes the error of a GET request, and returns nil only if it is NotFound.
func IsGone(err error) error {
	switch {
	case err == nil:
		return errors.New("the object still exists")
	case apierrors.IsNotFound(err):
		return nil
	default:
		return err
	}
}

// Package testinfra provides test helpers that manage Infras and AtprotoRepos on any server through
// typed clients.
package testinfra

import (
	"fmt"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

// New returns an Infra with one staged contract.
func New(name, description string) *v1alpha1.Infra {
	return &v1alpha1.Infra{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: v1alpha1.InfraSpec{
			Description: description,
			Contracts:   []v1alpha1.Contract{{Name: "web", State: v1alpha1.ContractStaged}},
		},
	}
}

// Change edits the current version of an Infra and retries on conflicts. Conflicts are expected,
// because the server marks an object as in sync shortly after each write.
func Change(t testing.TB, infras typed.InfraInterface, name string, edit func(*v1alpha1.Infra)) (out *v1alpha1.Infra) {
	t.Helper()
	testwait.Until(t, "change of "+name, func() error {
		obj, err := infras.Get(t.Context(), name, metav1.GetOptions{})
		if err != nil {
			t.Fatalf("get %s: %v", name, err)
		}
		edit(obj)
		if out, err = infras.Update(t.Context(), obj, metav1.UpdateOptions{}); err != nil && !apierrors.IsConflict(err) {
			t.Fatalf("change of %s: %v", name, err)
		}
		return err
	})
	return out
}

// Settled waits until every Infra is in sync with its record. After that, the server does not
// modify the Infras unless a client does.
func Settled(t testing.TB, infras typed.InfraInterface) {
	t.Helper()
	testwait.Until(t, "everything in sync", func() error {
		l, err := infras.List(t.Context(), metav1.ListOptions{})
		if err != nil {
			return err
		}
		for _, i := range l.Items {
			if i.Status.Record != nil && i.Status.Record.Direction != v1alpha1.DirectionInSync {
				return fmt.Errorf("%s: status.record = %+v, want direction InSync", i.Name, i.Status.Record)
			}
		}
		return nil
	})
}

// AwaitRepo waits until a condition of an AtprotoRepo has the given status for the current
// generation.
func AwaitRepo(t testing.TB, repos typed.AtprotoRepoInterface, name, condition string, status metav1.ConditionStatus) (repo *v1alpha1.AtprotoRepo) {
	t.Helper()
	testwait.Until(t, "AtprotoRepo "+name+" "+condition+"="+string(status), func() (err error) {
		if repo, err = repos.Get(t.Context(), name, metav1.GetOptions{}); err != nil {
			return err
		}
		c := meta.FindStatusCondition(repo.Status.Conditions, condition)
		if c == nil || c.Status != status || c.ObservedGeneration != repo.Generation {
			return fmt.Errorf("conditions %+v", repo.Status.Conditions)
		}
		return nil
	})
	return repo
}

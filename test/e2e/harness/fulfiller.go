package harness

import (
	"context"
	"fmt"
	"testing"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/watch"

	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

// Fulfiller simulates the controller that fulfills ComputeContracts. It acts as a user who may only
// read ComputeContracts and update their status. To change a contract's phase, it waits for the
// preceding phase and then updates the status once.
type Fulfiller struct {
	// Contracts is the client with the fulfiller's permissions.
	Contracts typed.ComputeContractInterface
}

// Winner is the winning bidder of every Held contract. Receipt and ReceiptCID identify that
// bidder's receipt record.
const (
	Winner     = "did:plc:ewvi7nxzyoun6zhxrhs64oiz"
	Receipt    = "at://" + Winner + "/computer.socialweb.market.receipt/3k2a"
	ReceiptCID = "bafyreidfayvfuwqa7qlnopdjiqrxzs6blmoeu4rujcjtnci5beludirz2a"
)

// fulfillers is the name of the user and the ClusterRole of every Fulfiller.
const fulfillers = "e2e-fulfiller"

// Fulfiller returns a new Fulfiller. All Fulfillers share one user.
func (p *Plane) Fulfiller(t testing.TB) *Fulfiller {
	t.Helper()
	rbac := p.clients.Core.RbacV1()
	role := &rbacv1.ClusterRole{
		ObjectMeta: metav1.ObjectMeta{Name: fulfillers},
		Rules: []rbacv1.PolicyRule{
			{APIGroups: []string{v1alpha1.SchemeGroupVersion.Group}, Resources: []string{"computecontracts"}, Verbs: []string{"get", "list", "watch"}},
			{APIGroups: []string{v1alpha1.SchemeGroupVersion.Group}, Resources: []string{"computecontracts/status"}, Verbs: []string{"update"}},
		},
	}
	binding := &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: fulfillers},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: fulfillers},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: fulfillers}},
	}
	if _, err := rbac.ClusterRoles().Create(t.Context(), role, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
		t.Fatal(err)
	}
	if _, err := rbac.ClusterRoleBindings().Create(t.Context(), binding, metav1.CreateOptions{}); err != nil && !apierrors.IsAlreadyExists(err) {
		t.Fatal(err)
	}
	return &Fulfiller{NewClients(t, p.ConfigFor(t, fulfillers)).Infra.SocialwebV1alpha1().ComputeContracts()}
}

// Claim moves a contract from Pending to Requesting.
func (f *Fulfiller) Claim(t testing.TB, name string) {
	t.Helper()
	f.move(t, name, v1alpha1.ComputeRequesting, v1alpha1.ComputePending)
}

// Hold moves a contract from Requesting to Held.
func (f *Fulfiller) Hold(t testing.TB, name string) {
	t.Helper()
	f.move(t, name, v1alpha1.ComputeHeld, v1alpha1.ComputeRequesting)
}

// Release moves a contract from Releasing to Released.
func (f *Fulfiller) Release(t testing.TB, name string) {
	t.Helper()
	f.move(t, name, v1alpha1.ComputeReleased, v1alpha1.ComputeReleasing)
}

// Releasing waits until spec.release is set, and then moves the contract from Held to Releasing.
func (f *Fulfiller) Releasing(t testing.TB, name string) {
	t.Helper()
	f.Await(t, name, func(c *v1alpha1.ComputeContract) error {
		if !c.Spec.Release {
			return fmt.Errorf("spec.release of %s is false, want true", name)
		}
		return nil
	})
	f.move(t, name, v1alpha1.ComputeReleasing, v1alpha1.ComputeHeld)
}

// Fail sets a contract's phase to Failed.
func (f *Fulfiller) Fail(t testing.TB, name, message string) {
	t.Helper()
	f.write(t, name, func(c *v1alpha1.ComputeContract) error {
		c.Status.Phase, c.Status.Message = v1alpha1.ComputeFailed, message
		return nil
	})
}

// Await waits until the ComputeContract exists and check returns nil.
func (f *Fulfiller) Await(t testing.TB, name string, check func(*v1alpha1.ComputeContract) error) *v1alpha1.ComputeContract {
	t.Helper()
	return Await(t, f.Contracts.Watch, name, check)
}

// move waits until a contract is in the phase "from", and then moves the contract to the phase
// "to".
func (f *Fulfiller) move(t testing.TB, name string, to, from v1alpha1.ComputeContractPhase) {
	t.Helper()
	f.write(t, name, func(c *v1alpha1.ComputeContract) error {
		if c.Status.Phase != from {
			return fmt.Errorf("phase = %s, want %s", c.Status.Phase, from)
		}
		if c.Status.Phase = to; to == v1alpha1.ComputeHeld {
			hold(c)
		}
		return nil
	})
}

// write waits until the change function succeeds on the contract, and then updates the status. It
// retries on conflicts.
func (f *Fulfiller) write(t testing.TB, name string, change func(*v1alpha1.ComputeContract) error) {
	t.Helper()
	for {
		c := f.Await(t, name, func(c *v1alpha1.ComputeContract) error { return change(c.DeepCopy()) })
		_ = change(c) // Await has already checked that change succeeds.
		_, err := f.Contracts.UpdateStatus(t.Context(), c, metav1.UpdateOptions{})
		if err == nil {
			return
		}
		if !apierrors.IsConflict(err) && !apierrors.IsForbidden(err) { // A new role may not have propagated yet.
			t.Fatalf("%s: %v", name, Explain(err))
		}
	}
}

// Serve fulfills every contract of a deployment in the background until the test ends. It moves a
// Pending contract to Held. If a contract's spec.release is set, Serve moves the contract to
// Released.
func (f *Fulfiller) Serve(t testing.TB, deployment string) {
	t.Helper()
	ctx, end := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			f.serve(ctx, labels.Set{v1alpha1.LabelName: deployment}.String())
			select {
			case <-ctx.Done():
			case <-time.After(testchild.Poll):
			}
		}
	}()
	t.Cleanup(func() {
		end()
		<-done
	})
}

// serve handles the events of one watch. An update that conflicts is retried on the contract's next
// event.
func (f *Fulfiller) serve(ctx context.Context, selector string) {
	w, err := f.Contracts.Watch(ctx, metav1.ListOptions{LabelSelector: selector, ResourceVersion: "0"})
	if err != nil {
		return
	}
	defer w.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case e, ok := <-w.ResultChan():
			c, isIt := e.Object.(*v1alpha1.ComputeContract)
			if !ok || !isIt {
				return
			}
			if e.Type == watch.Deleted || !next(c) {
				continue
			}
			if _, err := f.Contracts.UpdateStatus(ctx, c, metav1.UpdateOptions{}); err != nil && !apierrors.IsConflict(err) && !apierrors.IsNotFound(err) {
				return
			}
		}
	}
}

// next advances a contract by one phase if the fulfiller is responsible for that step. It reports
// whether it changed the contract.
func next(c *v1alpha1.ComputeContract) bool {
	switch s := &c.Status; {
	case s.Phase == v1alpha1.ComputePending && !c.Spec.Release:
		s.Phase = v1alpha1.ComputeRequesting
	case s.Phase == v1alpha1.ComputeRequesting:
		hold(c)
	case s.Phase == v1alpha1.ComputeHeld && c.Spec.Release:
		s.Phase = v1alpha1.ComputeReleasing
	case s.Phase == v1alpha1.ComputeReleasing:
		s.Phase = v1alpha1.ComputeReleased
	default:
		return false
	}
	return true
}

func hold(c *v1alpha1.ComputeContract) {
	c.Status.Phase, c.Status.Winner, c.Status.Receipt = v1alpha1.ComputeHeld, Winner, &v1alpha1.ContractReceipt{URI: Receipt, CID: ReceiptCID}
}

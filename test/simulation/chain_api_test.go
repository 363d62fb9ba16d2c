package simulation

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/controller/infra"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/market"
	modelview "socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// requesterAPI implements requester.API.
type requesterAPI struct{ *site }

func (a requesterAPI) Contract(ctx context.Context, k requester.Key) (*contract, error) {
	return a.contracts.get(ctx, k.Name)
}

func (a requesterAPI) Contracts(ctx context.Context, _ string) ([]contract, error) {
	return callWithResult(ctx, "read contracts", func() ([]contract, error) { return a.contractList(), nil })
}

func (a requesterAPI) UpdateStatus(ctx context.Context, c *contract) (*contract, error) {
	written, err := a.contracts.updateStatus(ctx, c)
	if err == nil && c.Status.Phase != v1alpha1.ComputeRequesting {
		a.note("  %s: %s (%.8s) is %s: %s", a.name, c.Name, c.UID, c.Status.Phase, c.Status.Message)
	}
	return written, err
}

func (a requesterAPI) Account(context.Context, *contract) (*requester.Account, string, error) {
	return a.AccountOf(workspace, repo), "the AtprotoRepo is read-only", nil
}

func (a requesterAPI) AccountOf(_, _ string) *requester.Account {
	if !a.writable() {
		return nil
	}
	return &requester.Account{Repo: repo, DID: a.alice.did, Holder: string(a.repo.UID), HasExecutor: a.repo.Status.Executor != nil}
}

// sharedAuthority represents a recovery key that every site has imported.
var sharedAuthority = sshKey(-1)

func (requesterAPI) Authority(context.Context, *contract) (string, error) {
	return sharedAuthority, nil
}

func (a requesterAPI) Own(_, _ string) (market.Own, error) {
	if !a.writable() {
		return readOnlyRecords{a.alice}, nil
	}
	return a.alice, nil
}

type readOnlyRecords struct{ market.Own }

func (readOnlyRecords) Put(context.Context, atproto.Key, map[string]any, string) error {
	return apierrors.NewForbidden(recordsResource, repo, errors.New("the AtprotoRepo is read-only"))
}

func (a requesterAPI) SetOrphansCondition(ctx context.Context, _, _ string, condition *metav1.Condition) error {
	return call(ctx, "report orphans", func() error {
		a.updateRepo(func(status *v1alpha1.AtprotoRepoStatus) {
			if meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionOrphans); condition != nil {
				meta.SetStatusCondition(&status.Conditions, *condition)
			}
		})
		return nil
	})
}

// controllerCache implements infra.Cache. The cache itself is never stale. However, the scheduler
// can pause a reconciler after a read, so the data that was read can become stale.
type controllerCache struct{ *site }

func (c controllerCache) Deployment(k infra.Key) *lifecycle.Deployment {
	return ptr.Deref(c.views[k.Name], view{}).Deployment
}

func (c controllerCache) Contract(k infra.Key) *contract { return c.contracts.items[k.Name] }

func (c controllerCache) ContractsOf(owner types.UID) []*contract {
	return slices.DeleteFunc(sortedValues(c.contracts.items), func(cc *contract) bool { return lifecycle.HolderUID(cc) != owner })
}

func (c controllerCache) Repo(_, _ string) *v1alpha1.AtprotoRepo { return c.repo }

func (controllerCache) Collection(_, _, _ string) *lifecycle.Collection { return nil }

// controllerAPI implements infra.API.
type controllerAPI struct{ *site }

func (a controllerAPI) Deployment(ctx context.Context, k infra.Key) (*lifecycle.Deployment, error) {
	return callWithResult(ctx, "read deployment", func() (*lifecycle.Deployment, error) {
		if v := a.views[k.Name]; v != nil {
			return v.Deployment, nil
		}
		return nil, apierrors.NewNotFound(recordsResource, k.Name)
	})
}

func (a controllerAPI) CheckRecord(ctx context.Context, k infra.Key) error {
	_, err := a.Deployment(ctx, k)
	return err
}

// update calls the function "do" if d is still the current version of the deployment. Otherwise, it
// returns errModified.
func (a controllerAPI) update(ctx context.Context, d *lifecycle.Deployment, do func(*view) error) (*lifecycle.Deployment, error) {
	return callWithResult(ctx, "update deployment", func() (*lifecycle.Deployment, error) {
		v := a.views[d.Name]
		if v == nil || v.ResourceVersion != d.ResourceVersion {
			return nil, errModified
		}
		err := do(v)
		return cmp.Or(a.views[d.Name], v).Deployment, err
	})
}

func (a controllerAPI) UpdateStatus(ctx context.Context, d *lifecycle.Deployment) (*lifecycle.Deployment, error) {
	return a.update(ctx, d, func(v *view) error {
		if d.Name == dataInfra {
			a.confirmedHold = conditionOf(d.Status.Conditions, v1alpha1.ConditionOnHold).Reason != ""
		}
		kind := a.kindOf(d.Name)
		next := a.withStatus(kind.Kind, v.obj, versioned(d)).(object)
		kind.mapper.SetRecordStatus(next, kind.mapper.RecordStatus(v.obj))
		if kind.ShowHold(next, v.stamp); !equality.Semantic.DeepEqual(next, v.obj) {
			a.putView(next, v.stamp)
			a.checkVerdicts(modelview.AsDeployment(next))
		}
		return nil
	})
}

func (a controllerAPI) AddFinalizer(ctx context.Context, d *lifecycle.Deployment) (*lifecycle.Deployment, error) {
	return a.update(ctx, d, func(v *view) error {
		next := v.clone()
		next.SetFinalizers([]string{v1alpha1.FinalizerRelease})
		a.putView(next, v.stamp)
		return nil
	})
}

func (a controllerAPI) RemoveFinalizer(ctx context.Context, d *lifecycle.Deployment) error {
	_, err := a.update(ctx, d, a.purge)
	return err
}

func (a controllerAPI) DeleteDeployment(ctx context.Context, d *lifecycle.Deployment) error {
	_, err := a.update(ctx, d, a.deleteView)
	return err
}

func (a controllerAPI) Contract(ctx context.Context, _, name string) (*contract, error) {
	return a.contracts.get(ctx, name)
}

func (a controllerAPI) ContractsOf(ctx context.Context, d *lifecycle.Deployment) ([]*contract, error) {
	return callWithResult(ctx, "read contracts", func() ([]*contract, error) { return controllerCache(a).ContractsOf(d.UID), nil })
}

func (a controllerAPI) Create(ctx context.Context, d *lifecycle.Deployment, action *lifecycle.Action) error {
	applied, err := lifecycle.ApplyConfiguration(d, action, false)
	a.must(err)
	data, err := json.Marshal(applied)
	a.must(err)
	c := &contract{Status: v1alpha1.ComputeContractStatus{Phase: v1alpha1.ComputePending}}
	a.must(json.Unmarshal(data, c))
	return a.contracts.create(ctx, c)
}

func (a controllerAPI) Release(ctx context.Context, _, name string, uid types.UID) error {
	return a.contracts.patch(ctx, &metav1.ObjectMeta{Name: name, UID: uid}, func(c *contract) {
		if g := a.guestOf(c); g != nil && c.Spec.Data == nil {
			g.lossReported = true // The condition BackedUp has shown that spec.backups lacks the contract.
		}
		c.Spec.Release = true
	})
}

func (a controllerAPI) SetPower(ctx context.Context, _, name string, uid types.UID, power v1alpha1.AwardPower) error {
	return a.contracts.patch(ctx, &metav1.ObjectMeta{Name: name, UID: uid}, func(c *contract) {
		c.Generation++
		c.Spec.SetPower(power)
	})
}

func (a controllerAPI) SetBaseline(ctx context.Context, _, name string, uid types.UID, baseline string) error {
	return a.contracts.patch(ctx, &metav1.ObjectMeta{Name: name, UID: uid}, func(c *contract) { c.Annotations[v1alpha1.AnnotationBaseline] = baseline })
}

func (a controllerAPI) SetData(ctx context.Context, seen, edited *contract) error {
	return a.contracts.patch(ctx, seen, func(c *contract) {
		if !equality.Semantic.DeepEqual(c.Spec, edited.Spec) {
			c.Generation++
		}
		if c.Spec.DataRole != edited.Spec.DataRole {
			a.note("  %s: %s (%.8s) becomes %s", a.name, c.Name, c.UID, edited.Spec.DataRole)
			a.roleChanges++
			a.checkRoleChange(seen, edited)
		}
		c.Spec, c.Annotations = edited.Spec, edited.Annotations
		a.must(a.contracts.kind.ValidateUpdate(c, seen).ToAggregate())
	})
}

func (a controllerAPI) Delete(ctx context.Context, _, name string, uid types.UID) error {
	return a.contracts.remove(ctx, name, uid)
}

func (a controllerAPI) Withdraw(ctx context.Context, c *contract) error {
	c = c.DeepCopy()
	c.Status.Phase = v1alpha1.ComputeReleased
	_, err := a.contracts.updateStatus(ctx, c)
	return err
}

func (a controllerAPI) SetConditions(ctx context.Context, c *contract, conditions []metav1.Condition) error {
	return a.contracts.patch(ctx, c, func(c *contract) { c.Status.Conditions = conditions })
}

func (controllerAPI) Disown(context.Context, *contract) (bool, error) { return false, nil }

func (a controllerAPI) RemoveContractFinalizer(ctx context.Context, c *contract) error {
	return a.contracts.removeFinalizer(ctx, c)
}

package infra

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// errCrash is the error that a controller gets from every call after it has crashed.
var errCrash = errors.New("crashed")

// fate is the simulated outcome of an API call.
type fate int

const (
	works  fate = iota
	fails       // The call has no effect and returns an error.
	lost        // The call takes effect, but its response is lost.
	denied      // The API server denies the call.
)

// steppedAPI is one controller's client for the simulated API server. It pauses before each call
// until the test resumes it.
type steppedAPI struct {
	*world
	// The pause function reports the next call to the test, and then blocks. It returns false if
	// the controller has crashed.
	pause func(call string) bool
	// The "next" field is the outcome that the paused call will have.
	next fate
	dead bool
	// The "proven" field is the deployment's resourceVersion as of the latest successful status
	// write.
	proven string
	// The "saw" field is the workspace state on which the controller based its decision.
	saw lifecycle.Workspace
	// wasRefused is true if the API has refused any call.
	wasRefused bool
}

var _ API = (*steppedAPI)(nil)

// denial returns a Forbidden error whose message differs each time.
func (a *steppedAPI) denial(name string) error {
	a.refusals++
	return apierrors.NewForbidden(contractsResource, name, fmt.Errorf("a policy denied the request: n%s", strings.Repeat("o", a.refusals%9)))
}

// call pauses until the test chooses an outcome, and then simulates that outcome. For
// some outcomes, it runs the given function. That function must make no changes if it returns an
// error.
func (a *steppedAPI) call(name string, do func() error) error {
	if a.dead || !a.pause(name) {
		a.dead = true
		return errCrash
	}
	f := a.next
	a.next = works
	if f == fails {
		return apierrors.NewServiceUnavailable("the API is unavailable")
	}
	err := a.denial(name)
	if read := strings.HasPrefix(name, "get ") || strings.HasPrefix(name, "list "); f != denied || read || strings.HasPrefix(name, "status ") {
		err = do()
	}
	a.wasRefused = a.wasRefused || len(refusalsOf("", "", err)) > 0
	if f == lost && err == nil {
		return apierrors.NewTimeoutError("the answer was lost", 1)
	}
	return err
}

func (a *steppedAPI) Deployment(_ context.Context, k Key) (out *lifecycle.Deployment, err error) {
	err = a.call("get "+k.String(), func() error {
		if out = a.at().deployments[k]; out == nil {
			return apierrors.NewNotFound(deploymentsResource, k.Name)
		}
		return nil
	})
	return out, err
}

func (a *steppedAPI) CheckRecord(ctx context.Context, k Key) error {
	_, err := a.Deployment(ctx, k)
	return err
}

// current returns the stored version of d. It returns an error if the deployment was
// deleted or changed after d was read.
func (a *steppedAPI) current(d *lifecycle.Deployment) (*lifecycle.Deployment, error) {
	is := a.at().deployments[keyOfDeployment(d)]
	switch {
	case is == nil:
		return nil, apierrors.NewNotFound(deploymentsResource, d.Name)
	case is.UID != d.UID || is.ResourceVersion != d.ResourceVersion:
		return nil, apierrors.NewConflict(deploymentsResource, d.Name, errors.New("it has changed"))
	}
	return is, nil
}

func (a *steppedAPI) UpdateStatus(_ context.Context, d *lifecycle.Deployment) (out *lifecycle.Deployment, err error) {
	err = a.call("status "+d.Name, func() error {
		is, err := a.current(d)
		if err != nil {
			return err
		}
		if out = is; !equality.Semantic.DeepEqual(is.Status, d.Status) {
			next := copyDeployment(is)
			next.Status = copyDeployment(d).Status
			a.invariants.workspaceWritten(is, next, a.saw)
			a.invariants.refusalWritten(is, next, a.wasRefused)
			out = a.putDeployment(next)
		}
		a.proven = out.ResourceVersion
		return nil
	})
	return out, err
}

func (a *steppedAPI) AddFinalizer(_ context.Context, d *lifecycle.Deployment) (out *lifecycle.Deployment, err error) {
	err = a.call("add finalizer "+d.Name, func() error {
		is, err := a.current(d)
		if err != nil {
			return err
		}
		if is.DeletionTimestamp != nil {
			return apierrors.NewInvalid(contractsKind, d.Name, nil)
		}
		next := copyDeployment(is)
		next.Finalizers = append(next.Finalizers, v1alpha1.FinalizerRelease)
		out = a.putDeployment(next)
		return nil
	})
	return out, err
}

func (a *steppedAPI) RemoveFinalizer(_ context.Context, d *lifecycle.Deployment) error {
	return a.call("remove finalizer "+d.Name, func() error {
		is, err := a.current(d)
		if err != nil {
			return err
		}
		next := copyDeployment(is)
		next.Finalizers = withoutOurs(next.Finalizers)
		a.putDeployment(next)
		return nil
	})
}

func (a *steppedAPI) DeleteDeployment(_ context.Context, d *lifecycle.Deployment) error {
	return a.call("end "+d.Name, func() error {
		k := keyOfDeployment(d)
		is := a.at().deployments[k]
		if is == nil || is.UID != d.UID {
			return apierrors.NewNotFound(deploymentsResource, d.Name)
		}
		a.invariants.endedItself(is)
		a.deleteDeployment(k)
		return nil
	})
}

func (a *steppedAPI) Contract(_ context.Context, _, name string) (out *v1alpha1.ComputeContract, err error) {
	err = a.call("get "+name, func() error {
		if out = a.at().contracts[name]; out == nil {
			return apierrors.NewNotFound(contractsResource, name)
		}
		return nil
	})
	return out, err
}

func (a *steppedAPI) ContractsOf(_ context.Context, d *lifecycle.Deployment) (out []*v1alpha1.ComputeContract, err error) {
	err = a.call("list of "+d.Name, func() error {
		for _, name := range a.at().names() {
			if cc := a.at().contracts[name]; cc.Labels[v1alpha1.LabelName] == d.Name && cc.Labels[v1alpha1.LabelKind] == d.Kind {
				out = append(out, cc)
			}
		}
		return nil
	})
	return out, err
}

func (a *steppedAPI) Create(_ context.Context, d *lifecycle.Deployment, act *lifecycle.Action) error {
	return a.call("apply "+act.Name, func() error {
		if a.proven != d.ResourceVersion {
			a.invariants.fail("L10: %s is applied for %s as it was at %s", act.Name, d.Name, d.ResourceVersion)
		}
		return a.apply(d, act)
	})
}

// changeContract updates the ComputeContract with the given name and UID, if it exists.
func (a *steppedAPI) changeContract(what, name string, uid types.UID, rv string, change func(*v1alpha1.ComputeContract)) error {
	return a.call(what+" "+name, func() error {
		cc := a.at().contracts[name]
		switch {
		case cc == nil:
			return apierrors.NewNotFound(contractsResource, name)
		case cc.UID != uid || rv != "" && cc.ResourceVersion != rv:
			return apierrors.NewConflict(contractsResource, name, errors.New("it has changed"))
		}
		cc = cc.DeepCopy()
		change(cc)
		if !equality.Semantic.DeepEqual(cc, a.at().contracts[name]) {
			a.putContract(cc)
		}
		return nil
	})
}

func (a *steppedAPI) Release(_ context.Context, _, name string, uid types.UID) error {
	return a.changeContract("release", name, uid, "", func(cc *v1alpha1.ComputeContract) {
		a.invariants.released(cc)
		cc.Spec.Release = true
	})
}

func (a *steppedAPI) SetPower(_ context.Context, _, name string, uid types.UID, power v1alpha1.AwardPower) error {
	return a.changeContract("set power", name, uid, "", func(cc *v1alpha1.ComputeContract) { cc.Spec.SetPower(power) })
}

func (a *steppedAPI) SetBaseline(_ context.Context, _, name string, uid types.UID, baseline string) error {
	return a.changeContract("set baseline", name, uid, "", func(cc *v1alpha1.ComputeContract) { cc.Annotations[v1alpha1.AnnotationBaseline] = baseline })
}

func (a *steppedAPI) SetData(_ context.Context, seen, edited *v1alpha1.ComputeContract) error {
	return a.changeContract("set data", seen.Name, seen.UID, seen.ResourceVersion, func(cc *v1alpha1.ComputeContract) {
		cc.Spec, cc.Annotations = edited.Spec, edited.Annotations
	})
}

func (a *steppedAPI) Delete(_ context.Context, _, name string, uid types.UID) error {
	return a.changeContract("delete", name, uid, "", func(cc *v1alpha1.ComputeContract) {
		a.invariants.deleted(cc)
		if cc.DeletionTimestamp == nil {
			cc.DeletionTimestamp = a.time()
		}
	})
}

func (a *steppedAPI) Withdraw(_ context.Context, cc *v1alpha1.ComputeContract) error {
	return a.changeContract("withdraw", cc.Name, cc.UID, cc.ResourceVersion, func(cc *v1alpha1.ComputeContract) {
		a.invariants.withdrawn(cc)
		cc.Status.Phase = v1alpha1.ComputeReleased
	})
}

func (a *steppedAPI) SetConditions(_ context.Context, cc *v1alpha1.ComputeContract, conditions []metav1.Condition) error {
	return a.changeContract("set conditions", cc.Name, cc.UID, cc.ResourceVersion, func(cc *v1alpha1.ComputeContract) {
		cc.Status.Conditions = conditions
	})
}

func (a *steppedAPI) Disown(context.Context, *v1alpha1.ComputeContract) (bool, error) {
	return false, nil // The model has only one server.
}

func (a *steppedAPI) RemoveContractFinalizer(_ context.Context, cc *v1alpha1.ComputeContract) error {
	return a.changeContract("free", cc.Name, cc.UID, cc.ResourceVersion, func(cc *v1alpha1.ComputeContract) {
		cc.Finalizers = withoutOurs(cc.Finalizers)
	})
}

// laggingCache is a stale cache. For each kind of object, it can show a different past version of
// the simulated API server.
type laggingCache struct {
	*world
	deploymentsAt, contractsAt, repoAt int
}

var _ Cache = (*laggingCache)(nil)

func (c *laggingCache) Deployment(k Key) *lifecycle.Deployment {
	return c.versions[c.deploymentsAt].deployments[k]
}

func (c *laggingCache) Contract(k Key) *v1alpha1.ComputeContract {
	return c.versions[c.contractsAt].contracts[k.Name]
}

func (c *laggingCache) ContractsOf(owner types.UID) (out []*v1alpha1.ComputeContract) {
	v := c.versions[c.contractsAt]
	for _, name := range v.names() {
		if lifecycle.HolderUID(v.contracts[name]) == owner {
			out = append(out, v.contracts[name])
		}
	}
	return out
}

func (c *laggingCache) Repo(_, name string) *v1alpha1.AtprotoRepo {
	if r := c.versions[c.repoAt].repo; r.Name == name {
		return r
	}
	return nil
}

func (*laggingCache) Collection(string, string, string) *lifecycle.Collection { return nil }

func (c *laggingCache) catchUp() {
	c.deploymentsAt = len(c.versions) - 1
	c.contractsAt, c.repoAt = c.deploymentsAt, c.deploymentsAt
}

// keys returns the keys that the controller's informers could have enqueued.
func (c *laggingCache) keys() []Key {
	var out []Key
	for _, k := range c.versions[c.deploymentsAt].keys() {
		if k.Kind != kindContract {
			out = append(out, k)
		}
	}
	for _, k := range c.versions[c.contractsAt].keys() {
		if k.Kind == kindContract {
			out = append(out, k)
		}
	}
	slices.SortFunc(out, func(a, b Key) int { return strings.Compare(a.String(), b.String()) })
	return out
}

// Evidence reports that the repository has no awards. Another simulation, which runs all
// controllers together, tests repositories that have awards.
func (*steppedAPI) Evidence(context.Context, string, string, recovery.Query) (*recovery.Evidence, error) {
	return &recovery.Evidence{}, nil
}

package controller

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/controller/lifecycle"
	"socialweb.computer/infra-apiserver/internal/reconcile"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// wake says what each change makes worth a look.
type wake struct {
	*informers
	add func(Key)
}

// watches pairs each informer with its handler.
func (w wake) watches() []reconcile.Watch {
	return []reconcile.Watch{
		reconcile.OnChange(w.infras, w.deployment),
		reconcile.OnChange(w.ephemerals, w.deployment),
		reconcile.OnChange(w.computeContracts, w.contract),
		reconcile.OnChange(w.repos, w.repo),
		reconcile.OnChange(w.collections, w.collection),
		reconcile.OnChange(w.ephemeralCs, w.collection),
	}
}

// deployment: itself, and those of its ComputeContracts that may wait for it: that
// it knows how they ended, or is gone.
func (w wake) deployment(was, is any) {
	o := is
	if is == nil {
		o = was
	}
	d := deploymentOf(o)
	w.add(keyOfDeployment(d))
	for _, cc := range w.ContractsOf(d.UID) {
		if is == nil || cc.DeletionTimestamp != nil {
			w.add(keyOf(kindContract, cc))
		}
	}
}

// contract: itself, and its deployment. Where that was taken from it the labels tell,
// if its name is short enough for one.
func (w wake) contract(was, is any) {
	for _, o := range []any{was, is} {
		cc, ok := o.(*v1alpha1.ComputeContract)
		if !ok {
			continue
		}
		w.add(keyOf(kindContract, cc))
		kind, name := cc.Labels[v1alpha1.LabelKind], cc.Labels[v1alpha1.LabelName]
		if ref := lifecycle.OwnerOf(cc); ref != nil {
			kind, name = ref.Kind, ref.Name
		}
		if kind == lifecycle.KindInfra || kind == lifecycle.KindEphemeralInfra {
			w.add(Key{kind, reconcile.WorkspaceOf(cc), name})
		}
	}
}

// repo: what is bound to it, once it may run or may not any more. Most changes of an
// AtprotoRepo tell of commits.
func (w wake) repo(was, is any) {
	a, _ := was.(*v1alpha1.AtprotoRepo)
	b, _ := is.(*v1alpha1.AtprotoRepo)
	if a != nil && b != nil && a.Spec.Execution == b.Spec.Execution && a.Status.Access == b.Status.Access && a.Status.ExecuteGranted == b.Status.ExecuteGranted &&
		ptr.Equal(a.Status.Executor, b.Status.Executor) && orphansOf(a) == orphansOf(b) {
		return
	}
	o := b
	if o == nil {
		o = a
	}
	w.boundTo(o, o.Name)
}

// orphansOf changes when an orphan is released, which can end a hold.
func orphansOf(repo *v1alpha1.AtprotoRepo) string {
	return ptr.Deref(meta.FindStatusCondition(repo.Status.Conditions, v1alpha1.ConditionOrphans), metav1.Condition{}).Message
}

// collection: what is bound to its repository.
func (w wake) collection(was, is any) {
	a, b := collectionSpec(was), collectionSpec(is)
	if a != nil && b != nil && *a == *b {
		return
	}
	o, c := is, b
	if is == nil {
		o, c = was, a
	}
	w.boundTo(o.(metav1.Object), c.repo)
}

// gateOf is what counts of a collection.
type gateOf struct {
	repo      string
	execution v1alpha1.ExecutionPolicy
	granted   bool
}

func collectionSpec(o any) *gateOf {
	switch o := o.(type) {
	case *v1alpha1.InfraCollection:
		return &gateOf{o.Spec.RepoRef.Name, o.Spec.Execution, o.Status.ExecuteGranted}
	case *v1alpha1.EphemeralInfraCollection:
		return &gateOf{o.Spec.RepoRef.Name, o.Spec.Execution, o.Status.ExecuteGranted}
	}
	return nil
}

// boundTo wakes the deployments of a repository in the workspace of o.
func (w wake) boundTo(o metav1.Object, repo string) {
	for _, informer := range []cache.SharedIndexInformer{w.infras, w.ephemerals} {
		objs, err := informer.GetIndexer().ByIndex(indexRepo, reconcile.WorkspaceOf(o)+"/"+repo)
		if err != nil {
			continue // there is such an index
		}
		for _, o := range objs {
			w.add(keyOfDeployment(deploymentOf(o)))
		}
	}
}

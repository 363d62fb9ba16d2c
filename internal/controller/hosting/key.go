package hosting

import (
	"strings"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Key names a ManagedDeployment.
type Key struct{ Workspace, Name string }

// GetKind returns the kind of the object, for logging.
func (Key) GetKind() string { return "ManagedDeployment" }

// GetNamespace returns the workspace, which takes the place of a namespace in logs.
func (k Key) GetNamespace() string { return k.Workspace }

// GetName implements klog.KMetadata.
func (k Key) GetName() string { return k.Name }

// changed enqueues a deployment after an informer event. Either argument may be nil.
// After a gap in the watch, the arguments may be different objects with the same name.
func (c *Controller) changed(was, is any) {
	c.pools.changed(was, is)
	c.kept.deploymentChanged(was, is)
	c.usageChanged(was, is)
	var named []hostedKey
	for _, o := range []any{was, is} {
		if d, ok := o.(*v1alpha1.ManagedDeployment); ok {
			named = append(named, hostedKeyOf(Key{framework.WorkspaceOf(d), d.Name}, d))
		}
	}
	if len(named) == 2 && named[0] == named[1] {
		c.reconciler.interruptIfDeleted(named[0].Key)
		c.runner.Queue.Add(named[0].Key)
		return
	}
	for _, h := range named {
		c.runner.Queue.Add(h.Key)
		c.orphanQueue.Add(h)
	}
}

// cached returns a deployment from the informer's cache, or nil. The result may be stale.
func (c *Controller) cached(k Key) *v1alpha1.ManagedDeployment {
	o := framework.Get[*v1alpha1.ManagedDeployment](c.informer, k.Workspace+"/"+k.Name)
	if o == nil {
		return nil
	}
	d := *o
	d.ObjectMeta = framework.WithoutNamespace(d.ObjectMeta)
	return &d
}

// keys iterates over the deployments in the informer's cache.
func (c *Controller) keys(yield func(Key) bool) {
	for _, key := range c.informer.GetStore().ListKeys() {
		if workspace, name, _ := strings.Cut(key, "/"); !yield(Key{workspace, name}) {
			return
		}
	}
}

package hosting

import (
	"strings"

	"socialweb.computer/infra-apiserver/internal/reconcile"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// Key names a ManagedDeployment.
type Key struct{ Workspace, Name string }

// GetKind is for the queue.
func (Key) GetKind() string { return "ManagedDeployment" }

// GetNamespace makes a Key an object to klog: the workspace stands where a namespace does.
func (k Key) GetNamespace() string { return k.Workspace }

// GetName makes a Key an object to klog.
func (k Key) GetName() string { return k.Name }

// changed looks at an object of the informer again; nil: there was none, or is none. After a gap
// in the watch the two may have no more in common than their name.
func (c *Controller) changed(was, is any) {
	var named []hosted
	for _, o := range []any{was, is} {
		if d, ok := o.(*v1alpha1.ManagedDeployment); ok {
			named = append(named, hostedOf(Key{reconcile.WorkspaceOf(d), d.Name}, d))
		}
	}
	if len(named) == 2 && named[0] == named[1] {
		c.runner.Queue.Add(named[0].Key)
		return
	}
	for _, h := range named {
		c.runner.Queue.Add(h.Key)
		c.suspects.Add(h)
	}
}

// cached is what the informer has; nil: nothing. It may be behind.
func (c *Controller) cached(k Key) *v1alpha1.ManagedDeployment {
	o := reconcile.Get[*v1alpha1.ManagedDeployment](c.informer, k.Workspace+"/"+k.Name)
	if o == nil {
		return nil
	}
	d := *o
	d.ObjectMeta = reconcile.Unplaced(d.ObjectMeta)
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

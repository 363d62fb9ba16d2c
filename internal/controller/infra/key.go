package infra

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
)

// kindContract is the only kind of Key that is not a deployment.
const kindContract = "ComputeContract"

// Key names an object to reconcile.
type Key struct {
	// Kind is Infra, EphemeralInfra or ComputeContract.
	Kind string
	// Workspace and Name identify the object.
	Workspace, Name string
}

// String formats the key for logs.
func (k Key) String() string { return k.Kind + " " + k.Workspace + "/" + k.Name }

// GetNamespace returns the workspace, which takes the place of a namespace in logs.
func (k Key) GetNamespace() string { return k.Workspace }

// GetName implements klog.KMetadata.
func (k Key) GetName() string { return k.Name }

// GetKind returns the kind of the object, for logging.
func (k Key) GetKind() string { return k.Kind }

func (k Key) cacheKey() string { return k.Workspace + "/" + k.Name }

// keyOf returns the key of an object.
func keyOf(kind string, o metav1.Object) Key { return Key{kind, framework.WorkspaceOf(o), o.GetName()} }

// keyOfDeployment returns the key of a deployment.
func keyOfDeployment(d *lifecycle.Deployment) Key { return keyOf(d.Kind, d) }

package kubernetes

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	kubevirt "kubevirt.io/api/core/v1"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

const (
	// labelDeployment is set on every object of a deployment. Its value is the name of the
	// deployment's anchor ConfigMap, which stores the ledger.
	labelDeployment = "hosting.socialweb.computer/deployment"
	// labelGuest is set on every object of a guest. Its value is the guest's name.
	labelGuest = "hosting.socialweb.computer/guest"
	// labelMachine is set on every object of a guest that is a virtual machine.
	labelMachine = "hosting.socialweb.computer/machine"
	// annotationRef contains the provider.Ref as JSON.
	annotationRef = "hosting.socialweb.computer/ref"
)

// A guest consists of objects of these resources.
var (
	pods     = corev1.SchemeGroupVersion.WithResource("pods")
	services = corev1.SchemeGroupVersion.WithResource("services")
	claims   = corev1.SchemeGroupVersion.WithResource("persistentvolumeclaims")
	secrets  = corev1.SchemeGroupVersion.WithResource("secrets")
	machines = kubevirt.SchemeGroupVersion.WithResource("virtualmachineinstances")
)

// anchorName returns the name of a deployment's anchor ConfigMap. The workspace and the identity
// can be long, so the name uses a hash. The result is a valid name for any kind of object.
func anchorName(r provider.Ref) string {
	sum := sha256.Sum256([]byte(r.Workspace + "/" + r.Identity))
	return "infra-" + hex.EncodeToString(sum[:8])
}

// objectName returns the name of a guest's objects. The objects of an undeleted guest keep their
// original name, because a claim cannot be renamed.
func objectName(l *provider.Ledger, g *provider.PlannedGuest) string {
	r := l.Ref
	r.Identity = cmp.Or(l.KeptDisk, r.Identity)
	return fmt.Sprintf("%s-%s-%d", anchorName(r), g.Workload, g.Replica)
}

// refOf returns the deployment that an object belongs to, or nil.
func refOf(o metav1.Object) *provider.Ref {
	r := &provider.Ref{}
	if json.Unmarshal([]byte(o.GetAnnotations()[annotationRef]), r) != nil {
		return nil
	}
	return r
}

// object is a Kubernetes object of any kind that belongs to a guest.
type object struct {
	kind schema.GroupVersionResource
	metav1.Object
}

// observedObjects contains the existing objects of a deployment's guests, indexed by name.
type observedObjects struct {
	pods     map[string]*corev1.Pod
	services map[string]*corev1.Service
	claims   map[string]*corev1.PersistentVolumeClaim
	secrets  map[string]*metav1.PartialObjectMetadata
	machines map[string]*kubevirt.VirtualMachineInstance // nil if KubeVirt is not installed or was not queried
	all      []object
	// launchers contains the pods in which KubeVirt runs the machines, indexed by the machine's
	// UID.
	launchers map[types.UID]*corev1.Pod
	// boot is the ledger's current boot counter.
	boot int64
}

// listObjects reads a deployment's objects from the API server, without a cache.
func (p *Provider) listObjects(ctx context.Context, l *ledger) (*observedObjects, error) {
	options := metav1.ListOptions{LabelSelector: labelDeployment + "=" + anchorName(l.Ref) + "," + labelGuest}
	core := p.cluster.CoreV1()
	s := &observedObjects{
		pods: map[string]*corev1.Pod{}, services: map[string]*corev1.Service{},
		claims: map[string]*corev1.PersistentVolumeClaim{}, secrets: map[string]*metav1.PartialObjectMetadata{},
		launchers: map[types.UID]*corev1.Pod{}, boot: l.Boot,
	}
	if l.Machines { // Machines are listed first, because an external shutdown affects the pod first.
		if err := p.listMachines(ctx, s, options); err != nil {
			return nil, fmt.Errorf("virtual machines: %w", err)
		}
	}
	podList, err := core.Pods(p.config.Namespace).List(ctx, options)
	if err != nil {
		return nil, fmt.Errorf("pods: %w", err)
	}
	for i := range podList.Items {
		pod := &podList.Items[i]
		// Launcher pods are normally left to KubeVirt. A launcher whose machine no longer exists
		// must be deleted before another machine starts. Such a launcher is therefore treated as an
		// ordinary pod.
		if owner := rootOf(pod); s.hasMachine(owner) {
			s.launchers[owner] = pod
		} else {
			put(s, pods, s.pods, pod)
		}
	}
	serviceList, err := core.Services(p.config.Namespace).List(ctx, options)
	if err != nil {
		return nil, fmt.Errorf("services: %w", err)
	}
	add(s, services, s.services, serviceList.Items)
	claimList, err := core.PersistentVolumeClaims(p.config.Namespace).List(ctx, options)
	if err != nil {
		return nil, fmt.Errorf("claims: %w", err)
	}
	add(s, claims, s.claims, claimList.Items)
	secretList, err := p.objects.Resource(secrets).Namespace(p.config.Namespace).List(ctx, options)
	if err != nil {
		return nil, fmt.Errorf("secrets: %w", err)
	}
	add(s, secrets, s.secrets, secretList.Items)
	if l.KeptDisk != "" {
		err = p.listKeptSecrets(ctx, s)
	}
	return s, err
}

func (s *observedObjects) hasMachine(uid types.UID) bool {
	for _, m := range s.machines {
		if m.UID == uid {
			return true
		}
	}
	return false
}

// add stores the items of a list in s.
func add[T any, P interface {
	*T
	metav1.Object
}](s *observedObjects, kind schema.GroupVersionResource, to map[string]P, items []T) {
	for i := range items {
		put(s, kind, to, P(&items[i]))
	}
}

func put[P metav1.Object](s *observedObjects, kind schema.GroupVersionResource, to map[string]P, item P) {
	to[item.GetName()] = item
	s.all = append(s.all, object{kind, item})
}

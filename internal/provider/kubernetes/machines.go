package kubernetes

import (
	"context"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	kubevirt "kubevirt.io/api/core/v1"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// machineImage is the prefix of the images that run as virtual machines.
const machineImage = "containerdisk://"

// imageOf returns the image in the guest's plan, or the provider's default image.
func (p *Provider) imageOf(g *provider.PlannedGuest) string {
	if g.Image == "" {
		return p.config.Image
	}
	return g.Image
}

func isMachineImage(name string) bool { return strings.HasPrefix(name, machineImage) }

func (p *Provider) wantsMachines(plan *provider.Plan) bool {
	for i := range plan.Guests {
		if isMachineImage(p.imageOf(&plan.Guests[i])) {
			return true
		}
	}
	return false
}

// image returns the image reference for a guest's containers.
func (p *Provider) image(g *provider.PlannedGuest) string {
	return strings.TrimPrefix(p.imageOf(g), machineImage)
}

// isMachine reports whether an object belongs to a guest that is a virtual machine.
func isMachine(o metav1.Object) bool {
	_, ok := o.GetLabels()[labelMachine]
	return ok
}

func (p *Provider) createMachine(ctx context.Context, m *kubevirt.VirtualMachineInstance) error {
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(m)
	if err != nil {
		return err
	}
	_, err = p.others.Resource(machines).Namespace(m.Namespace).Create(ctx, &unstructured.Unstructured{Object: content}, metav1.CreateOptions{})
	return err
}

// listMachines adds the matching VirtualMachineInstances to s. It does nothing if KubeVirt is not
// installed.
func (p *Provider) listMachines(ctx context.Context, s *observedObjects, options metav1.ListOptions) error {
	list, err := p.others.Resource(machines).Namespace(p.config.Namespace).List(ctx, options)
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	p.haveMachines.Do(func() { close(p.machines) })
	found := make([]kubevirt.VirtualMachineInstance, len(list.Items))
	for i := range list.Items {
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(list.Items[i].Object, &found[i]); err != nil {
			return err
		}
	}
	s.machines = map[string]*kubevirt.VirtualMachineInstance{}
	add(s, machines, s.machines, found)
	return nil
}

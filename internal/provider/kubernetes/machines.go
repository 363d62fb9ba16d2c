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

// machineImage begins the name of an image whose guests are virtual machines.
const machineImage = "containerdisk://"

// imageOf a guest as the plan has it, or else the provider's own.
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

// image of a guest's containers.
func (p *Provider) image(g *provider.PlannedGuest) string {
	return strings.TrimPrefix(p.imageOf(g), machineImage)
}

// isMachine tells it of what was made for a guest.
func isMachine(o metav1.Object) bool {
	_, is := o.GetLabels()[labelMachine]
	return is
}

func (p *Provider) createMachine(ctx context.Context, m *kubevirt.VirtualMachineInstance) error {
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(m)
	if err != nil {
		return err
	}
	_, err = p.others.Resource(machines).Namespace(m.Namespace).Create(ctx, &unstructured.Unstructured{Object: content}, metav1.CreateOptions{})
	return err
}

// seeMachines that there are.
func (p *Provider) seeMachines(ctx context.Context, s *observedObjects, of metav1.ListOptions) error {
	list, err := p.others.Resource(machines).Namespace(p.config.Namespace).List(ctx, of)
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

package kubernetes

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	kubevirt "kubevirt.io/api/core/v1"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// sshPort is the port on which infra-guest listens.
const sshPort = 22

// launcherApp is the value of kubevirt.AppLabel on the pods that run machines.
const launcherApp = "virt-launcher"

// service returns the Service that exposes a guest outside the cluster. The Service keeps its ports
// for the lifetime of the guest.
func (p *Provider) service(meta metav1.ObjectMeta, g *provider.PlannedGuest) *corev1.Service {
	kind, ssh := corev1.ServiceTypeLoadBalancer, port(v1alpha1.EndpointSSH, sshPort)
	selector := map[string]string{labelDeployment: meta.Labels[labelDeployment], labelGuest: meta.Labels[labelGuest]}
	if isMachine(&meta) {
		ssh.TargetPort = intstr.FromInt32(guest.MachinePort)
		selector[kubevirt.AppLabel] = launcherApp
	}
	if p.config.Address != "" {
		kind = corev1.ServiceTypeNodePort
	}
	s := &corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{
		Type: kind, Selector: selector,
		Ports: []corev1.ServicePort{ssh},
	}}
	for _, declared := range g.Ports {
		if declared.Port != sshPort { // The SSH port is already in the list.
			s.Spec.Ports = append(s.Spec.Ports, port(declared.Name, declared.Port))
		}
	}
	return s
}

func port(name string, number int32) corev1.ServicePort {
	return corev1.ServicePort{Name: name, Protocol: corev1.ProtocolTCP, Port: number, TargetPort: intstr.FromInt32(number)}
}

// keepNodePorts copies the allocated node ports from the existing Service to the desired Service.
func keepNodePorts(want, existing *corev1.Service) {
	for i := range want.Spec.Ports {
		if had := portOf(existing, want.Spec.Ports[i].Port); had != nil {
			want.Spec.Ports[i].NodePort = had.NodePort
		}
	}
}

func portOf(s *corev1.Service, number int32) *corev1.ServicePort {
	for i := range s.Spec.Ports {
		if s.Spec.Ports[i].Port == number {
			return &s.Spec.Ports[i]
		}
	}
	return nil
}

// endpoints returns the endpoints of a guest, or nil if the guest is not reachable yet.
func (p *Provider) endpoints(s *corev1.Service, g *provider.PlannedGuest) []v1alpha1.GuestEndpoint {
	if s == nil {
		return nil
	}
	address := p.config.Address
	if ingress := s.Status.LoadBalancer.Ingress; address == "" && len(ingress) > 0 {
		if address = ingress[0].IP; address == "" {
			address = ingress[0].Hostname
		}
	}
	if address == "" {
		return nil
	}
	var out []v1alpha1.GuestEndpoint
	for _, wanted := range append([]v1alpha1.WorkloadPort{{Name: v1alpha1.EndpointSSH, Port: sshPort}}, g.Ports...) {
		existing := portOf(s, wanted.Port)
		if existing == nil {
			continue // the next Apply adds it
		}
		e := v1alpha1.GuestEndpoint{Name: wanted.Name, Address: address, Port: existing.Port}
		if s.Spec.Type == corev1.ServiceTypeNodePort {
			e.Port = existing.NodePort
		}
		out = append(out, e)
	}
	return out
}

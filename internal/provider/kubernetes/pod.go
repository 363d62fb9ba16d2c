package kubernetes

import (
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"
)

// guestContainer is the name of the container that runs the guest.
const guestContainer = "guest"

// startupTimeoutSeconds is how long a guest may take to accept SSH connections after it starts.
const startupTimeoutSeconds = 600

// startMeta returns the metadata of the Pod or VirtualMachineInstance that runs a guest.
func startMeta(meta metav1.ObjectMeta, s *start) metav1.ObjectMeta {
	meta = *meta.DeepCopy()
	meta.Annotations[annotationStart] = s.fingerprint
	if s.boot > 0 {
		meta.Annotations[annotationBoot] = strconv.FormatInt(s.boot, 10)
	}
	if s.short > 0 {
		meta.Annotations[annotationShort] = strconv.Itoa(s.short)
	}
	return meta
}

// pod returns the Pod of a guest. The Pod runs once, and a restart of the guest creates a new Pod.
func (p *Provider) pod(meta metav1.ObjectMeta, s *start) *corev1.Pod {
	security := p.rootSecurityContext()
	pod, image := p.podWithAgent(meta, s, security), p.image(s.guest)
	volumes, mounts := volumes(meta.Name, s.guest)
	pod.Spec.Hostname, pod.Spec.HostUsers = s.guest.Name, ptr.To(p.config.HostUsers)
	if p.config.RuntimeClass != "" {
		pod.Spec.RuntimeClassName = &p.config.RuntimeClass
	}
	pod.Spec.Volumes = append(pod.Spec.Volumes, volumes...)
	pod.Spec.InitContainers = append(pod.Spec.InitContainers, corev1.Container{
		Name: "disk", Image: image, Command: []string{agentDir + "/infra-guest", "fill", diskDir}, SecurityContext: security, Resources: small,
		VolumeMounts: []corev1.VolumeMount{agentMount, {Name: diskVolume, MountPath: diskDir}},
	})
	pod.Spec.Containers = []corev1.Container{{
		Name: guestContainer, Image: image, WorkingDir: "/", SecurityContext: security, Resources: resources(s.guest.CPU, s.guest.Memory), VolumeMounts: mounts,
		Command: []string{agentDir + "/infra-guest", "serve", "--seed", seedDir, "--listen", ":" + strconv.Itoa(sshPort), "--end", corev1.TerminationMessagePathDefault},
		// SSH is probed only until the first success.
		StartupProbe: &corev1.Probe{
			ProbeHandler:  corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(sshPort)}},
			PeriodSeconds: 1, FailureThreshold: startupTimeoutSeconds,
		},
	}}
	return pod
}

// podWithAgent returns a Pod with an init container that installs infra-guest, so that containers
// of any image can run it.
func (p *Provider) podWithAgent(meta metav1.ObjectMeta, s *start, security *corev1.SecurityContext) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: startMeta(meta, s), Spec: corev1.PodSpec{
		RestartPolicy:                corev1.RestartPolicyNever,
		AutomountServiceAccountToken: ptr.To(false), EnableServiceLinks: ptr.To(false),
		NodeSelector: p.nodeSelector(nil), Tolerations: p.config.Tolerations,
		DNSPolicy: corev1.DNSNone, DNSConfig: p.nameservers(),
		SecurityContext: &corev1.PodSecurityContext{SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault}},
		Volumes: []corev1.Volume{
			{Name: agentVolume, VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}},
			{Name: diskVolume, VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: meta.Name}}},
		},
		InitContainers: []corev1.Container{{
			Name: "agent", Image: p.config.AgentImage, Command: []string{"/infra-guest", "install", agentDir},
			SecurityContext: security, Resources: small, VolumeMounts: []corev1.VolumeMount{{Name: agentVolume, MountPath: agentDir}},
		}},
	}}
}

func (p *Provider) nameservers() *corev1.PodDNSConfig {
	var c corev1.PodDNSConfig
	for _, address := range p.config.Nameservers {
		c.Nameservers = append(c.Nameservers, address.String())
	}
	return &c
}

// These defaults apply to a guest that does not request CPU or memory. Such a guest can use up to
// one core if the node has spare capacity.
var (
	leastCPU      = resource.MustParse("100m")
	defaultCPU    = resource.MustParse("1")
	defaultMemory = resource.MustParse("1Gi")
	// scratch limits what a guest can write outside its disk, in /tmp and /run.
	scratch = resource.MustParse("1Gi")
	// small contains the resource limits of the init containers.
	small = corev1.ResourceRequirements{Limits: corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("256Mi")}}
)

// resources returns the requests and limits of a guest. cpu is in millicores, and memory is in
// bytes.
func resources(cpu, memory int64) corev1.ResourceRequirements {
	request, limit, bytes := leastCPU, defaultCPU, defaultMemory
	if cpu > 0 {
		limit = *resource.NewMilliQuantity(cpu, resource.DecimalSI)
		request = limit
	}
	if memory > 0 {
		bytes = *resource.NewQuantity(memory, resource.BinarySI)
	}
	return corev1.ResourceRequirements{
		Requests: corev1.ResourceList{corev1.ResourceCPU: request, corev1.ResourceMemory: bytes},
		Limits:   corev1.ResourceList{corev1.ResourceCPU: limit, corev1.ResourceMemory: bytes, corev1.ResourceEphemeralStorage: scratch},
	}
}

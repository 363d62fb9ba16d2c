package kubernetes

import (
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"
)

// guestContainer is the one that is the guest.
const guestContainer = "guest"

// answersWithin is how many seconds a guest may take from its start until ssh answers.
const answersWithin = 600

// startMeta is that of what runs a guest.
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

// pod of a guest. It is run once: who starts the guest again makes another.
func (p *Provider) pod(meta metav1.ObjectMeta, s *start) *corev1.Pod {
	rights := p.rootRights()
	pod, image := p.podWithAgent(meta, s, rights), p.image(s.guest)
	volumes, mounts := volumes(meta.Name, s.guest)
	pod.Spec.Hostname, pod.Spec.HostUsers = s.guest.Name, ptr.To(p.config.HostUsers)
	if p.config.RuntimeClass != "" {
		pod.Spec.RuntimeClassName = &p.config.RuntimeClass
	}
	pod.Spec.Volumes = append(pod.Spec.Volumes, volumes...)
	pod.Spec.InitContainers = append(pod.Spec.InitContainers, corev1.Container{
		Name: "disk", Image: image, Command: []string{agentDir + "/infra-guest", "fill", diskDir}, SecurityContext: rights, Resources: small,
		VolumeMounts: []corev1.VolumeMount{agentMount, {Name: diskVolume, MountPath: diskDir}},
	})
	pod.Spec.Containers = []corev1.Container{{
		Name: guestContainer, Image: image, WorkingDir: "/", SecurityContext: rights, Resources: resources(s.guest.CPU, s.guest.Memory), VolumeMounts: mounts,
		Command: []string{agentDir + "/infra-guest", "serve", "--seed", seedDir, "--listen", ":" + strconv.Itoa(sshPort), "--end", corev1.TerminationMessagePathDefault},
		// Once it has answered nobody asks any more.
		StartupProbe: &corev1.Probe{
			ProbeHandler:  corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(sshPort)}},
			PeriodSeconds: 1, FailureThreshold: answersWithin,
		},
	}}
	return pod
}

// podWithAgent is one in whose containers infra-guest can be run, whatever their image.
func (p *Provider) podWithAgent(meta metav1.ObjectMeta, s *start, rights *corev1.SecurityContext) *corev1.Pod {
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
			SecurityContext: rights, Resources: small, VolumeMounts: []corev1.VolumeMount{{Name: agentVolume, MountPath: agentDir}},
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

// What a guest gets whose plan says nothing: a core, if the node has one left, and memory.
var (
	leastCPU      = resource.MustParse("100m")
	defaultCPU    = resource.MustParse("1")
	defaultMemory = resource.MustParse("1Gi")
	// scratch is how much it may write beside its disk: /tmp and /run.
	scratch = resource.MustParse("1Gi")
	// small is for what comes before it.
	small = corev1.ResourceRequirements{Limits: corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("256Mi")}}
)

// resources of a guest with so many thousandths of a core and bytes of memory.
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

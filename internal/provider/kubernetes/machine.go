package kubernetes

import (
	"crypto/sha256"
	"fmt"
	"math"
	"net"
	"net/netip"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"
	kubevirt "kubevirt.io/api/core/v1"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// A machine finds its disks by these serial numbers, and writes its console output to this device.
const (
	seedSerial  = "infra-seed"
	agentSerial = "infra-guest"
	console     = "/dev/ttyS0"
)

// masqueradeAddress is the address that KubeVirt assigns to every machine with the default masquerade interface.
var masqueradeAddress = netip.MustParsePrefix("10.0.2.2/24")

// machineGraceSeconds is the termination grace period of a machine.
const machineGraceSeconds = 30

// machineUser is the user ID with which KubeVirt runs machines. This user can read a containerDisk.
const machineUser = 107

// diskMaker returns the pod that writes a machine's image to its disk. The disk may become bound to
// the pod's node, so the machine must fit on that node. The pod therefore requests the same
// resources as the machine.
func (p *Provider) diskMaker(meta metav1.ObjectMeta, s *start) *corev1.Pod {
	security := restricted(machineUser)
	pod, size := p.podWithAgent(meta, s, security), diskSize(s.guest)
	pod.Spec.SecurityContext.FSGroup = security.RunAsGroup
	pod.Spec.NodeSelector = p.nodeSelector(map[string]string{kubevirt.NodeSchedulable: "true"})
	pod.Spec.Containers = []corev1.Container{{
		Name: "disk", Image: p.image(s.guest), Command: []string{agentDir + "/infra-guest", "image", diskDir, strconv.FormatInt(size.Value(), 10)},
		SecurityContext: security, Resources: resources(s.guest.CPU, s.guest.Memory),
		VolumeMounts: []corev1.VolumeMount{agentMount, {Name: diskVolume, MountPath: diskDir}},
	}}
	return pod
}

// machine returns the VirtualMachineInstance of a guest. An instance runs once, as a pod does. A
// VirtualMachine is not used because it would restart the guest without a provider call.
func (p *Provider) machine(meta metav1.ObjectMeta, s *start) *kubevirt.VirtualMachineInstance {
	full := resources(s.guest.CPU, s.guest.Memory)
	cores := (full.Limits.Cpu().MilliValue() + 999) / 1000
	m := &kubevirt.VirtualMachineInstance{
		TypeMeta: metav1.TypeMeta{APIVersion: kubevirt.GroupVersion.String(), Kind: kubevirt.VirtualMachineInstanceGroupVersionKind.Kind}, ObjectMeta: startMeta(meta, s),
		Spec: kubevirt.VirtualMachineInstanceSpec{
			Hostname: s.guest.Name, TerminationGracePeriodSeconds: ptr.To[int64](machineGraceSeconds),
			EvictionStrategy: ptr.To(kubevirt.EvictionStrategyNone), // The disk cannot be attached to two nodes.
			DNSPolicy:        corev1.DNSNone, DNSConfig: p.nameservers(),
			NodeSelector: p.nodeSelector(nil), Tolerations: p.config.Tolerations,
			Networks: []kubevirt.Network{*kubevirt.DefaultPodNetwork()},
			// KubeVirt has no StartupProbe, so imitate one. With the highest possible
			// FailureThreshold, the machine stays ready once this probe has succeeded.
			ReadinessProbe: &kubevirt.Probe{
				Handler:       kubevirt.Handler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(guest.MachinePort)}},
				PeriodSeconds: 5, FailureThreshold: math.MaxInt32,
			},
			Domain: kubevirt.DomainSpec{
				CPU:       &kubevirt.CPU{Cores: uint32(cores)},
				Memory:    &kubevirt.Memory{Guest: full.Limits.Memory()},
				Resources: kubevirt.ResourceRequirements{Requests: full.Requests, Limits: corev1.ResourceList{corev1.ResourceCPU: *full.Limits.Cpu()}},
				Devices: kubevirt.Devices{
					Interfaces: []kubevirt.Interface{*kubevirt.DefaultMasqueradeNetworkInterface()}, Rng: &kubevirt.Rng{}, LogSerialConsole: ptr.To(true),
				},
			},
		},
	}
	m.Spec.Domain.Devices.Interfaces[0].MacAddress = macAddress(meta.Name)
	disk := func(name, serial string, source kubevirt.VolumeSource) {
		m.Spec.Volumes = append(m.Spec.Volumes, kubevirt.Volume{Name: name, VolumeSource: source})
		m.Spec.Domain.Devices.Disks = append(m.Spec.Domain.Devices.Disks, kubevirt.Disk{
			Name: name, Serial: serial, DiskDevice: kubevirt.DiskDevice{Disk: &kubevirt.DiskTarget{Bus: kubevirt.DiskBusVirtio}},
		})
	}
	disk(diskVolume, "", kubevirt.VolumeSource{PersistentVolumeClaim: &kubevirt.PersistentVolumeClaimVolumeSource{
		PersistentVolumeClaimVolumeSource: corev1.PersistentVolumeClaimVolumeSource{ClaimName: meta.Name},
	}})
	m.Spec.Domain.Devices.Disks[0].BootOrder = ptr.To[uint](1)
	disk(seedVolume, seedSerial, kubevirt.VolumeSource{Secret: &kubevirt.SecretVolumeSource{SecretName: meta.Name, VolumeLabel: "cidata"}})
	disk(agentVolume, agentSerial, kubevirt.VolumeSource{ContainerDisk: &kubevirt.ContainerDiskSource{Image: p.config.AgentImage, Path: "/infra-guest"}})
	for i, name := range secretsOf(s.guest) {
		disk(secretVolume(i), secretVolume(i), kubevirt.VolumeSource{Secret: &kubevirt.SecretVolumeSource{SecretName: name}})
	}
	return m
}

// macAddress returns a MAC address that is the same at each start. By default, KubeVirt assigns a
// new address to each instance. That could break the network, because cloud-init configures it only
// once and may identify the interface by its address.
func macAddress(name string) string {
	sum := sha256.Sum256([]byte(name))
	sum[0] = 2 // locally administered
	return net.HardwareAddr(sum[:6]).String()
}

// userData returns the cloud-config that installs the agent in a cloud image. KubeVirt stops a
// machine by pressing its virtual power button. With this cloud-config, the button only halts the
// machine and does not power it off. A power-off therefore always comes from the guest itself.
func userData(g *provider.PlannedGuest) []byte {
	install := []string{
		"mount -o ro /dev/disk/by-id/virtio-" + seedSerial + " /run/infra-seed",
		"install -m 600 /run/infra-seed/" + guest.HostKeyFile + " /var/lib/infra-guest/seed/" + guest.HostKeyFile,
		"cat /dev/disk/by-id/virtio-" + agentSerial + " > /usr/local/sbin/infra-guest.new",
		"chmod 755 /usr/local/sbin/infra-guest.new",
		"mkdir -p /etc/systemd/logind.conf.d",
		`printf '[Login]\nHandlePowerKey=halt\n' > /etc/systemd/logind.conf.d/infra-guest.conf`,
		"systemctl try-restart --no-block systemd-logind.service",
	}
	for i, name := range secretsOf(g) {
		dir := secretsDir + "/" + name
		install = append(install, "mkdir -p "+dir, fmt.Sprintf("mount -o ro,mode=0400,dmode=0500,overriderockperm /dev/disk/by-id/virtio-%s %s", secretVolume(i), dir))
	}
	return []byte(guest.CloudConfig(masqueradeAddress, install, "--console", console))
}

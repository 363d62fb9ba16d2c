package kubernetes

import (
	"encoding/json"
	"slices"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubevirt "kubevirt.io/api/core/v1"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// annotationShort is set on a guest's Pod or VirtualMachineInstance. It counts how many times in a
// row the guest has exited soon after starting.
const annotationShort = "hosting.socialweb.computer/short-starts"

// annotationBoot is set on a guest's Pod or VirtualMachineInstance. It contains the ledger's boot
// counter, and is omitted if the counter is 0.
const annotationBoot = "hosting.socialweb.computer/boot"

// run describes one run of a guest, which is one Pod or one VirtualMachineInstance.
type run struct {
	created     time.Time
	fingerprint string
	short       int
	boot        int64
	// deleting is true while the Pod or VirtualMachineInstance is being deleted. A new run cannot
	// start until that object is gone.
	deleting bool
	finished bool
	// ending is true if the machine has stopped, but it is not yet known whether the guest powered
	// itself off.
	ending bool
	// end describes how the guest powered itself off. It is nil if the guest has not done so.
	end *terminationStatus
	// sshReady is true once the guest accepts SSH connections.
	sshReady bool
	// blockedReason is a code for the reason that the guest cannot start. It is empty if no reason
	// is known.
	blockedReason string
}

func newRun(o metav1.Object) *run {
	short, err := strconv.Atoi(o.GetAnnotations()[annotationShort])
	if err != nil {
		short = 0
	}
	boot, _ := strconv.ParseInt(o.GetAnnotations()[annotationBoot], 10, 64) // an absent annotation means 0
	return &run{boot: boot, created: o.GetCreationTimestamp().Time, fingerprint: o.GetAnnotations()[annotationStart], short: short, deleting: o.GetDeletionTimestamp() != nil}
}

// runOf returns the current run of a guest, or nil if it has none.
func (s *observedObjects) runOf(name string) *run {
	if e := endOnDisk(s.claims[name], s.boot); e != nil {
		return &run{end: e, boot: s.boot}
	}
	if m := s.machines[name]; m != nil {
		return machineRun(m, s.launchers[m.UID])
	}
	pod := s.pods[name]
	if pod == nil {
		return nil
	}
	r := podRun(pod)
	if isMachine(pod) { // This pod only writes the machine's disk.
		if pod.Status.Phase == corev1.PodSucceeded {
			return nil
		}
		r.sshReady = false
	}
	return r
}

func podRun(pod *corev1.Pod) *run {
	r := newRun(pod)
	r.finished = pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
	for i := range pod.Status.Conditions {
		switch c := &pod.Status.Conditions[i]; {
		case c.Type == corev1.PodReady:
			r.sshReady = c.Status == corev1.ConditionTrue
		case c.Type == corev1.PodScheduled && c.Reason == corev1.PodReasonUnschedulable:
			r.blockedReason = provider.CodeNoRoom
		}
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if c.State.Waiting != nil && slices.Contains([]string{"ErrImagePull", "ImagePullBackOff", "InvalidImageName"}, c.State.Waiting.Reason) {
			r.blockedReason = provider.CodeImageUnknown
		}
		if c.Name == guestContainer && c.State.Terminated != nil {
			e := &terminationStatus{}
			if json.Unmarshal([]byte(c.State.Terminated.Message), e) == nil && e.Reason != "" {
				r.end = e
			}
		}
	}
	return r
}

// machineRun returns the run of a virtual machine. launcher is the pod in which KubeVirt runs the
// machine, and may be nil.
func machineRun(m *kubevirt.VirtualMachineInstance, launcher *corev1.Pod) *run {
	r := newRun(m)
	r.finished = m.IsFinal()
	for i := range m.Status.Conditions {
		if c := &m.Status.Conditions[i]; c.Type == kubevirt.VirtualMachineInstanceReady {
			r.sshReady = c.Status == corev1.ConditionTrue
		}
	}
	if launcher != nil {
		l := podRun(launcher)
		r.blockedReason, r.ending = l.blockedReason, m.Status.Phase == kubevirt.Succeeded && !r.deleting && !l.deleting && !l.finished
	}
	if r.blockedReason == "" && failure(m) != "" {
		r.blockedReason = provider.CodeFailed
	}
	return r
}

// failure returns the reason why KubeVirt cannot run a machine. For example, the cluster may have
// rejected the machine's pod. The result is "" if there is no such failure.
func failure(m *kubevirt.VirtualMachineInstance) string {
	for i := range m.Status.Conditions {
		if c := &m.Status.Conditions[i]; c.Type == kubevirt.VirtualMachineInstanceSynchronized && c.Status == corev1.ConditionFalse {
			return c.Reason + ": " + c.Message
		}
	}
	return ""
}

// notBefore returns the earliest time at which the guest may be restarted after this run.
func (r *run) notBefore() time.Time { return provider.NotBefore(r.created, r.short) }

// terminationStatus is the status that infra-guest writes when a guest powers itself off.
type terminationStatus struct {
	Reason   string `json:"reason"`
	ExitCode *int32 `json:"exitCode"`
	// Boot is the ledger's boot counter. It is set only in the annotation on a disk.
	Boot int64 `json:"boot,omitempty"`
}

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

// annotationShort is on what runs a guest: how many runs before it in a row didn't last.
const annotationShort = "hosting.socialweb.computer/short-starts"

// annotationBoot is on a guest's Pod or VirtualMachineInstance. It contains the ledger's boot, unless that is 0.
const annotationBoot = "hosting.socialweb.computer/boot"

// run of a guest, from a start to its end: a pod's, or a virtual machine's.
type run struct {
	created     time.Time
	fingerprint string
	short       int
	boot        int64
	// deleting: another run can't begin before this one is gone.
	deleting bool
	finished bool
	// ending: it has finished, and nobody knows yet whether the guest wanted that.
	ending bool
	// end says how the guest has powered itself off; nil: it hasn't.
	end *terminationStatus
	// answers: ssh does.
	answers bool
	// hindrance is what keeps the guest from starting, as a code; "": nothing that is known.
	hindrance string
}

func newRun(o metav1.Object) *run {
	short, err := strconv.Atoi(o.GetAnnotations()[annotationShort])
	if err != nil {
		short = 0
	}
	boot, _ := strconv.ParseInt(o.GetAnnotations()[annotationBoot], 10, 64) // an absent annotation means 0
	return &run{boot: boot, created: o.GetCreationTimestamp().Time, fingerprint: o.GetAnnotations()[annotationStart], short: short, deleting: o.GetDeletionTimestamp() != nil}
}

// runOf a guest; nil: nothing runs it.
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
	if isMachine(pod) { // it makes the disk
		if pod.Status.Phase == corev1.PodSucceeded {
			return nil
		}
		r.answers = false
	}
	return r
}

func podRun(pod *corev1.Pod) *run {
	r := newRun(pod)
	r.finished = pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
	for i := range pod.Status.Conditions {
		switch c := &pod.Status.Conditions[i]; {
		case c.Type == corev1.PodReady:
			r.answers = c.Status == corev1.ConditionTrue
		case c.Type == corev1.PodScheduled && c.Reason == corev1.PodReasonUnschedulable:
			r.hindrance = provider.CodeNoRoom
		}
	}
	for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if c.State.Waiting != nil && slices.Contains([]string{"ErrImagePull", "ImagePullBackOff", "InvalidImageName"}, c.State.Waiting.Reason) {
			r.hindrance = provider.CodeImageUnknown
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

// machineRun is that of a virtual machine, which a pod of KubeVirt's runs: the launcher.
func machineRun(m *kubevirt.VirtualMachineInstance, launcher *corev1.Pod) *run {
	r := newRun(m)
	r.finished = m.IsFinal()
	for i := range m.Status.Conditions {
		if c := &m.Status.Conditions[i]; c.Type == kubevirt.VirtualMachineInstanceReady {
			r.answers = c.Status == corev1.ConditionTrue
		}
	}
	if launcher != nil {
		l := podRun(launcher)
		r.hindrance, r.ending = l.hindrance, m.Status.Phase == kubevirt.Succeeded && !r.deleting && !l.deleting && !l.finished
	}
	if r.hindrance == "" && failure(m) != "" {
		r.hindrance = provider.CodeFailed
	}
	return r
}

// failure is why KubeVirt can't run a machine, as where the cluster doesn't admit its pod; "": it can.
func failure(m *kubevirt.VirtualMachineInstance) string {
	for i := range m.Status.Conditions {
		if c := &m.Status.Conditions[i]; c.Type == kubevirt.VirtualMachineInstanceSynchronized && c.Status == corev1.ConditionFalse {
			return c.Reason + ": " + c.Message
		}
	}
	return ""
}

// notBefore is when a guest whose run has finished may be started again.
func (r *run) notBefore() time.Time { return provider.NotBefore(r.created, r.short) }

// terminationStatus of a guest that has powered itself off: what infra-guest leaves.
type terminationStatus struct {
	Reason   string `json:"reason"`
	ExitCode *int32 `json:"exitCode"`
	// Boot is the ledger's boot. It is set only in the annotation on a disk.
	Boot int64 `json:"boot,omitempty"`
}

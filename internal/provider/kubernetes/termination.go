package kubernetes

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	kubevirt "kubevirt.io/api/core/v1"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// annotationEnd is set on the claim of a machine that has powered itself off. It contains the
// terminationStatus as JSON.
const annotationEnd = "hosting.socialweb.computer/end"

// consoleTailLines is the number of console lines that are searched for a guest's termination
// status.
const consoleTailLines = 500

// endOnDisk returns the termination status that is recorded on a claim for the given boot, or nil.
func endOnDisk(disk *corev1.PersistentVolumeClaim, boot int64) *terminationStatus {
	e := &terminationStatus{}
	if disk == nil || json.Unmarshal([]byte(disk.Annotations[annotationEnd]), e) != nil || e.Boot != boot {
		return nil
	}
	return e
}

// poweredOff reports whether a machine may have powered itself off. Such a machine has the phase
// Succeeded. A machine that is stopped from outside normally does not reach that phase, because
// userData makes the power button halt the machine. Some images ignore that setting, so poweredOff
// also requires that neither the machine nor its launcher pod is being deleted.
//
// The launcher pod must have succeeded too, which happens a few seconds later. Only then does the
// pod's log contain the complete console output.
func poweredOff(m *kubevirt.VirtualMachineInstance, launcher *corev1.Pod) bool {
	return m.Status.Phase == kubevirt.Succeeded && m.DeletionTimestamp == nil &&
		launcher != nil && launcher.DeletionTimestamp == nil && launcher.Status.Phase == corev1.PodSucceeded
}

// writeEnds finds the machines that have powered themselves off. It stores each machine's
// termination status on that machine's claim. The claim is used because the instance and its
// console log may be deleted long before the guest is deleted.
//
// Ending a guest can delete its disk, so a power-off counts only if the agent reported it on the
// console. The agent of a killed machine reports nothing.
func (o *operation) writeEnds(ctx context.Context) error {
	if !o.ledger.Machines {
		return nil
	}
	s, err := o.listObjects(ctx, o.ledger)
	if err != nil {
		return err
	}
	for name, m := range s.machines {
		launcher, disk := s.launchers[m.UID], s.claims[name]
		if !poweredOff(m, launcher) || disk == nil || !o.ledger.hasRoot(rootOf(disk)) || endOnDisk(disk, s.boot) != nil || newRun(m).boot != s.boot {
			continue
		}
		e, err := o.endOnConsole(ctx, launcher.Name)
		if err != nil {
			return fmt.Errorf("console of %s: %w", name, err)
		}
		if e == nil {
			o.silent = append(o.silent, m.UID)
			continue
		}
		content, err := json.Marshal(struct {
			*guest.End
			Boot int64 `json:"boot,omitempty"`
		}{e, s.boot})
		if err != nil {
			return err
		}
		patch, err := json.Marshal(map[string]any{"metadata": map[string]any{
			"uid": disk.UID, "resourceVersion": disk.ResourceVersion, "annotations": map[string]string{annotationEnd: string(content)},
		}})
		if err != nil {
			return err
		}
		if _, err := o.objects.Resource(claims).Namespace(disk.Namespace).Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
			return fmt.Errorf("termination status of %s: %w", name, err)
		}
	}
	return nil
}

// endOnConsole returns the last termination status that a machine's agent wrote to the console. It
// returns nil if there is none, or if the log no longer exists.
func (o *operation) endOnConsole(ctx context.Context, launcher string) (*guest.End, error) {
	output, err := o.cluster.CoreV1().Pods(o.config.Namespace).GetLogs(launcher, &corev1.PodLogOptions{
		Container: "guest-console-log", TailLines: ptr.To[int64](consoleTailLines),
	}).DoRaw(ctx)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return lastEnd(output), nil
}

// lastEnd returns the last termination status in the console output. The agent writes a status
// whenever it stops, even for a reboot. It writes its host key whenever it starts. If a host key
// follows a status, the machine has started again, so that status is ignored.
func lastEnd(console []byte) *guest.End {
	var last *guest.End
	for line := range bytes.Lines(console) {
		var w guest.HostMessage
		if json.Unmarshal(line, &w) == nil && (w.End != nil || w.HostKey != "") {
			last = w.End
		}
	}
	return last
}

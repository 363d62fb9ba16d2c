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

// annotationEnd is on the disk of a machine that has powered itself off: its end.
const annotationEnd = "hosting.socialweb.computer/end"

// lastWords are how many lines of a console are looked at for how a guest has ended.
const lastWords = 500

// endOnDisk is what was written down of a machine that has powered itself off during the boot, or nil.
func endOnDisk(disk *corev1.PersistentVolumeClaim, boot int64) *terminationStatus {
	e := &terminationStatus{}
	if disk == nil || json.Unmarshal([]byte(disk.Annotations[annotationEnd]), e) != nil || e.Boot != boot {
		return nil
	}
	return e
}

// poweredOff tells whether a machine may have done so by itself. One that is told to end from outside
// halts, and doesn't succeed: see userData. Not each image heeds that, so nobody may have deleted it, or
// the pod that runs it. That pod succeeds some seconds later, when all of the console is in its log.
func poweredOff(m *kubevirt.VirtualMachineInstance, launcher *corev1.Pod) bool {
	return m.Status.Phase == kubevirt.Succeeded && m.DeletionTimestamp == nil &&
		launcher != nil && launcher.DeletionTimestamp == nil && launcher.Status.Phase == corev1.PodSucceeded
}

// writeEnds of machines that have powered themselves off on their disks: instance and console may be
// gone long before the guest is. An ended guest loses its disk, so its agent has to have said it, too:
// that of a machine which was killed hasn't.
func (o *operation) writeEnds(ctx context.Context) error {
	if !o.ledger.Machines {
		return nil
	}
	s, err := o.see(ctx, o.ledger)
	if err != nil {
		return err
	}
	for name, m := range s.machines {
		launcher, disk := s.launchers[m.UID], s.claims[name]
		if !poweredOff(m, launcher) || disk == nil || !o.ledger.has(rootOf(disk)) || endOnDisk(disk, s.boot) != nil || newRun(m).boot != s.boot {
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

// endOnConsole is what the agent of a machine has said last; nil: nothing, or nobody knows any more.
func (o *operation) endOnConsole(ctx context.Context, launcher string) (*guest.End, error) {
	said, err := o.cluster.CoreV1().Pods(o.config.Namespace).GetLogs(launcher, &corev1.PodLogOptions{
		Container: "guest-console-log", TailLines: ptr.To[int64](lastWords),
	}).DoRaw(ctx)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return lastEnd(said), nil
}

// lastEnd that an agent has told a console. It tells one whenever it stops, as for a reboot, and its
// host key whenever it starts: then the end before was none.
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

package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file compares a guest's listening ports with those of the guest that it has replaced, or with its own from
// before its programs were ended. A failure to read them never delays a move.

// portsInterval is how often a guest is asked for the ports that have not returned.
const portsInterval = 30 * time.Second

// ports returns false if the guest does not report its ports.
func (p *pass) ports(ctx context.Context) (ports guest.Ports, ok bool) {
	g, err := p.login(ctx)
	if err == nil {
		ports, err = g.Ports(ctx)
	}
	if err != nil {
		klog.FromContext(ctx).V(1).Info("Failed to read the guest's ports", "err", err)
		p.logout()
	}
	ports.Own = ports.Own[:min(len(ports.Own), v1alpha1.MaxListeningPorts)]
	ports.Foreign = ports.Foreign[:min(len(ports.Foreign), v1alpha1.MaxTakenPorts)]
	return ports, err == nil
}

// recordPorts stores the guest's ports before its programs end. A port that has not returned yet stays in the list.
func (p *pass) recordPorts(ctx context.Context) {
	ports, ok := p.ports(ctx)
	if !ok {
		return
	}
	if compute.Reason(p.c, v1alpha1.ConditionPortsReturned) == v1alpha1.ReasonPortsMissing {
		ports.Own = sets.List(sets.New(ports.Own...).Insert(compute.ExpectedPorts(p.c)...))
	}
	p.data().ListeningPorts = ports.Own[:min(len(ports.Own), v1alpha1.MaxListeningPorts)]
}

// noteResumed begins a new comparison for a guest that continues after its programs were ended.
func (p *pass) noteResumed() {
	p.data().ResumedAt, p.memory.portsComparedAt = new(metav1.NewTime(p.Clock.Now()).Rfc3339Copy()), time.Time{}
	meta.RemoveStatusCondition(&p.c.Status.Conditions, v1alpha1.ConditionPortsReturned)
}

// untilComparison returns the time until the guest's ports are compared, or false if they need not be.
func untilComparison(c *v1alpha1.ComputeContract, m *memory, now time.Time) (time.Duration, bool) {
	switch reason := compute.Reason(c, v1alpha1.ConditionPortsReturned); {
	case reason == v1alpha1.ConditionPortsReturned, reason == "" && len(compute.ExpectedPorts(c)) == 0:
		return 0, false
	case c.Spec.DataRole != v1alpha1.DataActive || !compute.Held(c) || stopping(c):
		return 0, false
	}
	interval := portsInterval
	if resumed := compute.Data(c).ResumedAt; resumed != nil { // The command that has aborted a move waits for the result.
		interval = min(max(m.portsComparedAt.Sub(resumed.Time)/4, time.Second), portsInterval)
	}
	return max(userDataWait(c, now), remaining(m.portsComparedAt, interval, now)), true
}

// comparePorts sets the condition PortsReturned.
func (p *pass) comparePorts(ctx context.Context) {
	ports, ok := p.ports(ctx)
	p.memory.portsComparedAt = p.Clock.Now()
	missing := slices.DeleteFunc(compute.ExpectedPorts(p.c), func(port int32) bool { return slices.Contains(ports.Own, port) })
	message := "the previous guest listened on port %s, but this guest does not"
	if p.data().ResumedAt != nil {
		message = "the guest no longer listens on port %s; " + compute.MessageResumed
	}
	switch {
	case len(missing) == 0:
		p.set(v1alpha1.ConditionPortsReturned, metav1.ConditionTrue, v1alpha1.ConditionPortsReturned, "")
	case ok:
		p.set(v1alpha1.ConditionPortsReturned, metav1.ConditionFalse, v1alpha1.ReasonPortsMissing, fmt.Sprintf(message, model.FormatPorts(missing)))
	}
}

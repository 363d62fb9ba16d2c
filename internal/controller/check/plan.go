package check

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/model/annotation"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// plan contains everything that a monitor depends on. A different plan requires a new monitor.
type plan struct {
	uid              types.UID
	digest, endpoint string
	checks           []v1alpha1.Check
	ports            []int32
	maxPause         time.Duration
	// request is the value of annotation.CheckNow.
	request string
}

// planFor returns nil if the guest's services are not expected to run.
func planFor(c *v1alpha1.ComputeContract) *plan {
	withheld := compute.MayBeFenced(c) || compute.Role(c) == v1alpha1.DataStandby
	if withheld || compute.StoppedOrStopping(c) || awaitsRestart(c) {
		return nil
	}
	p := &plan{uid: c.UID, digest: compute.ChecksDigest(&c.Spec), endpoint: c.Status.Endpoint, checks: c.Spec.Checks, ports: routePorts(c)}
	p.request = c.Annotations[annotation.CheckNow]
	if c.Spec.Data != nil {
		p.maxPause = c.Spec.Data.MaxPause()
	}
	return p
}

// awaitsRestart reports whether a check could still reach the processes from before a requested restart.
func awaitsRestart(c *v1alpha1.ComputeContract) bool {
	if health := compute.Health(c); health != nil && health.Status != metav1.ConditionUnknown {
		return false // A restart changes the digest, so the pending request is about something else.
	}
	sent := ptr.Deref(c.Status.Attempt.Power, v1alpha1.AwardPower{})
	return sent.RestartToken != c.Spec.Power().RestartToken || compute.Reason(c, v1alpha1.ConditionPowerApplied) == v1alpha1.ReasonPowerPending
}

// routePorts returns the ports that should be open by now.
func routePorts(c *v1alpha1.ComputeContract) (ports []int32) {
	if compute.Condition(c, v1alpha1.ConditionConfigured, metav1.ConditionUnknown) != nil && !c.Status.UserDataKeepsRunning {
		return nil
	}
	ports = annotation.Ports(c.Annotations[v1alpha1.AnnotationRoutePorts])
	return ports[:min(len(ports), v1alpha1.MaxRoutes)]
}

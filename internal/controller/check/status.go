package check

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// startOver discards the result of the checks.
func startOver(c *v1alpha1.ComputeContract) {
	rememberFailure(c)
	meta.RemoveStatusCondition(&c.Status.Conditions, v1alpha1.ConditionHealthy)
	c.Status.ChecksDigest = ""
	if pending := compute.Health(c); pending != nil {
		setHealthy(c, pending.Status, pending.Reason, pending.Message)
		c.Status.ChecksDigest = compute.ChecksDigest(&c.Spec)
	}
}

// rememberFailure keeps a failure in the status, although its result is about to be withdrawn.
func rememberFailure(c *v1alpha1.ComputeContract) {
	if len(c.Spec.Checks) == 0 {
		c.Status.UnhealthySince = nil
	} else if failed := compute.Condition(c, v1alpha1.ConditionHealthy, metav1.ConditionFalse); failed != nil {
		c.Status.UnhealthySince = new(failed.LastTransitionTime)
	}
}

// reportInterruption withdraws the results, so that the guest is not Ready at the moment it runs again.
func reportInterruption(c *v1alpha1.ComputeContract) {
	rememberFailure(c)
	if c.Spec.PowerState == v1alpha1.PowerStopped {
		meta.RemoveStatusCondition(&c.Status.Conditions, v1alpha1.ConditionRoutesOpen)
		c.Status.ClosedPorts, c.Status.TLSOnlyPorts = nil, nil
	}
	message := "the checks start when the guest runs again"
	if compute.AwaitsRestart(c) && !compute.StoppedOrStopping(c) {
		message = "the checks start when the host has restarted the guest"
	}
	if len(c.Spec.Checks) > 0 {
		setHealthy(c, metav1.ConditionUnknown, v1alpha1.ReasonChecksPending, message)
	}
}

// reportChecks leaves the condition unchanged while the results are incomplete. If the checks were requested,
// the threshold for failures applies only after a check has passed.
func reportChecks(c *v1alpha1.ComputeContract, results []Result, requested bool) {
	starting := !startingSince(c).IsZero()
	var failures []string
	for i, r := range results {
		if r.Verdict == Failing || (starting || requested) && r.Failure != "" {
			failures = append(failures, fmt.Sprintf("check %d (%s): %s", i+1, printable.Line(describe(&c.Spec.Checks[i])), r.Failure))
		}
	}
	switch message := strings.Join(failures[:min(len(failures), maxFailuresShown)], "; "); {
	case len(results) == 0:
	case allPass(results):
		setHealthy(c, metav1.ConditionTrue, v1alpha1.ReasonChecksPassed, "")
		c.Status.UnhealthySince = nil
	case message == "":
	case (starting && !requested || mayBeBooting(c, results, requested)) && !updateFails(results):
		setHealthy(c, metav1.ConditionUnknown, v1alpha1.ReasonChecksPending, message)
	default:
		setHealthy(c, metav1.ConditionFalse, v1alpha1.ReasonCheckFailed, message)
	}
}

// reportPorts keeps the earlier finding about a port that has no verdict yet, as after a restart of the controller.
func reportPorts(c *v1alpha1.ComputeContract, ports []int32, results []Result) {
	var closed, secure []int32
	for i, r := range results {
		switch port := ports[i]; {
		case r.Verdict == Failing && r.SpeaksTLS, r.Verdict == Undecided && slices.Contains(c.Status.TLSOnlyPorts, port):
			secure = append(secure, port)
		case r.Verdict == Failing, r.Verdict == Undecided && slices.Contains(c.Status.ClosedPorts, port):
			closed = append(closed, port)
		}
	}
	fail := func(reason string, port int32, cause string) {
		c.Status.ClosedPorts, c.Status.TLSOnlyPorts = closed, secure
		meta.SetStatusCondition(&c.Status.Conditions, metav1.Condition{
			Type: v1alpha1.ConditionRoutesOpen, Status: metav1.ConditionFalse, Reason: reason, Message: fmt.Sprintf("a route leads to port %d, %s", port, cause),
		})
	}
	switch {
	case len(closed) > 0:
		fail(v1alpha1.ReasonPortClosed, closed[0], "but nothing listens there on the guest's loopback interface")
	case len(secure) > 0:
		fail(fault.ReasonPortSpeaksTLS, secure[0], "which speaks only TLS, but the gateway sends plain HTTP")
	case allPass(results):
		meta.RemoveStatusCondition(&c.Status.Conditions, v1alpha1.ConditionRoutesOpen)
		c.Status.ClosedPorts, c.Status.TLSOnlyPorts = nil, nil
	}
}

func allPass(results []Result) bool {
	return !slices.ContainsFunc(results, func(r Result) bool { return r.Verdict != Passing })
}

// setHealthy sets no observedGeneration. The digest has that purpose, and survives unrelated edits.
func setHealthy(c *v1alpha1.ComputeContract, status metav1.ConditionStatus, reason, message string) {
	meta.SetStatusCondition(&c.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionHealthy, Status: status, Reason: reason, Message: message})
}

// maxFailuresShown keeps the message short.
const maxFailuresShown = 3

// shellProgram finds the program with which a shell's script begins.
var shellProgram = regexp.MustCompile(`^\S*sh -c ([\w./-]+)(\s|$)`)

// describe names a check. It omits arguments, queries and headers, because notifications repeat the message.
func describe(check *v1alpha1.Check) string {
	switch {
	case check.Exec != nil:
		program := check.Exec.Command[0]
		if match := shellProgram.FindStringSubmatch(strings.Join(check.Exec.Command, " ")); match != nil {
			program = match[1]
		}
		return fmt.Sprintf("command %.40s", program)
	case check.HTTPGet != nil:
		path, _, _ := strings.Cut(check.HTTPGet.Path, "?")
		return fmt.Sprintf("GET %.40s on port %d", cmp.Or(path, "/"), check.HTTPGet.Port)
	case check.TCPSocket != nil:
		return fmt.Sprintf("port %d", check.TCPSocket.Port)
	}
	return "unknown"
}

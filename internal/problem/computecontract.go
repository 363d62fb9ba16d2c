package problem

import (
	"cmp"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ofContract returns the problems that the conditions of a ComputeContract show. It may be nil.
func (s Subject) ofContract(cc *v1alpha1.ComputeContract, now time.Time) []Problem {
	if cc == nil || cc.Status.Phase.Finished() {
		return nil
	}
	conditions := cc.Status.Conditions
	if compute.PortsDismissed(cc) {
		conditions = fault.With(conditions, v1alpha1.ConditionPortsReturned, nil)
	}
	data := s.firstMatch(dataRules, conditions, now)
	switch offline := s.firstMatch(offlineRules, conditions, now); {
	case compute.AwaitsFinalBackup(cc) && compute.RequiresFinalBackup(cc):
		return found(s.blockedRelease(cc))
	case compute.Departing(cc) && compute.Unreachable(cc):
		return nil // The release ends by itself, and status.losses reports the outcome.
	case compute.Departing(cc):
		return found(data)
	case !compute.Placed(cc):
		return found(data, s.firstMatch(serviceRules, conditions, now))
	case cc.Spec.PowerState == v1alpha1.PowerStopped, compute.PoweredOff(cc) && compute.Role(cc) == v1alpha1.DataFenced: // The move reports a start that it needs.
		var script *Problem // A stop does not end that failure, and `wait` keeps reporting it.
		if failed := compute.Condition(cc, v1alpha1.ConditionConfigured, isFalse); failed != nil {
			script = s.firstMatch(serviceRules, []metav1.Condition{*failed}, now)
		}
		return found(script, data, s.firstMatch(contractRules, conditions, now))
	case offline != nil:
		return append(found(offline), s.pendingUpdates(conditions, now)...)
	}
	service := cmp.Or(s.firstMatch(serviceRules, conditions, now), s.unrecovered(cc), s.slowStart(cc, now))
	explainResumed(service, cc)
	return append(found(service, data, s.firstMatch(contractRules, conditions, now)), s.pendingUpdates(conditions, now)...)
}

// blockedRelease returns a problem if a final backup fails, and the release waits for it without a limit.
func (s Subject) blockedRelease(cc *v1alpha1.ComputeContract) *Problem {
	failure := compute.DataFailure(cc.Status.Conditions, v1alpha1.ConditionBackedUp)
	if cc.Status.Receipt == nil {
		failure = compute.Condition(cc, v1alpha1.ConditionGuestReachable, isFalse)
	}
	if failure == nil {
		return nil
	}
	p := &Problem{
		Subject: s, Reason: failure.Reason, Severity: Warning, Since: failure.LastTransitionTime.Time,
		Message: "the release waits for a final backup, because the host keeps no disk: " + failure.Message, Remedy: "Remove the cause, and the backup is retried",
	}
	switch {
	case compute.Suspended(cc):
		p.Remedy = "Ask the host to resume the guest"
	case compute.Stopped(cc) && !compute.StartsForBackup(cc) && compute.StopBackup(cc) == "":
		p.Remedy = "Run `kubectl infra backup " + s.Object + "`, which starts the guest and retries that backup for ten minutes. You can log in meanwhile to remove the cause"
	}
	p.Remedy += ". To give up the changes since the last backup, end the guest with --skip-backup"
	p.skipsBackup = true
	return p
}

// resumePatience is how long after a guest has continued a failure of its checks can be the result of that.
const resumePatience = time.Hour

// explainResumed completes the problem of a guest's service, which may be nil.
func explainResumed(p *Problem, cc *v1alpha1.ComputeContract) {
	switch resumed := compute.Data(cc).ResumedAt; {
	case p == nil:
	case p.Reason == v1alpha1.ReasonPortsMissing:
		p.missingPorts = cc
		p.Remedy = "If you no longer need the port, run `kubectl infra status " + p.Object + " --dismiss`. " + p.Remedy
	case resumed != nil && p.Since.Sub(resumed.Time).Abs() < resumePatience:
		p.Message += "; " + compute.MessageResumed
	}
}

// outage returns the service of the network that fails a contract, or nil. The contract may be nil.
func (s Subject) outage(cc *v1alpha1.ComputeContract, now time.Time) *Problem {
	if cc == nil || cc.Status.Phase.Finished() {
		return nil
	}
	return s.firstMatch(outageRules, cc.Status.Conditions, now)
}

// reported returns the problems that the agent of a running guest has reported. The contract may be nil.
func (s Subject) reported(cc *v1alpha1.ComputeContract, now time.Time) (problems []Problem) {
	if cc == nil || compute.Departing(cc) || compute.StoppedOrStopping(cc) {
		return nil
	}
	for _, condition := range slices.Concat(compute.ReportConditions, compute.ProjectConditions) {
		p := s.firstMatch(guestRules(fault.Group(condition)), cc.Status.Conditions, now)
		if safe := fault.WithoutData(condition); p != nil && safe != "" && !compute.DeclaresData(cc) {
			p.Remedy, p.Command = safe, s.command("ssh NAME")
		}
		problems = append(problems, found(p)...)
	}
	return problems
}

// pendingUpdates returns the changes that have not reached a guest, with one problem for each reason.
func (s Subject) pendingUpdates(conditions []metav1.Condition, now time.Time) (problems []Problem) {
	for _, rules := range updateRules {
		p := s.firstMatch(rules, conditions, now)
		if p != nil && !slices.ContainsFunc(problems, func(other Problem) bool { return other.Reason == p.Reason }) {
			problems = append(problems, *p)
		}
	}
	return problems
}

// unrecovered returns a problem if the checks had failed before they started over, and have not passed since.
func (s Subject) unrecovered(cc *v1alpha1.ComputeContract) *Problem {
	checks, since := compute.Health(cc), cc.Status.UnhealthySince
	if checks == nil || since == nil {
		return nil
	}
	return &Problem{
		Subject: s, Reason: v1alpha1.ReasonCheckFailed, Severity: Critical, Since: since.Time, Message: "the service has not recovered: " + checks.Message,
		Remedy: "Log in and repair the service", Command: s.command("ssh NAME"),
	}
}

// slowStart returns a problem if a guest's checks should have passed by now.
func (s Subject) slowStart(cc *v1alpha1.ComputeContract, now time.Time) *Problem {
	checks := compute.Health(cc)
	if checks == nil || checks.Status != isUnknown || cc.Status.HeldAt == nil {
		return nil
	}
	unsent := compute.Condition(cc, v1alpha1.ConditionRecordsWritable, isFalse) != nil
	if unsent && compute.AwaitsRestart(cc) { // The guest runs as before, and the outage is a problem of its own.
		return nil
	}
	start := latest(cc.Status.HeldAt.Time, checks.LastTransitionTime.Time)
	due := start.Add(installPatience)
	if done := compute.Condition(cc, v1alpha1.ConditionConfigured, isTrue); done != nil {
		due = earliest(due, latest(start, done.LastTransitionTime.Time).Add(patience))
	}
	if now.Before(due) || compute.MayBeFenced(cc) {
		return nil
	}
	return &Problem{
		Subject: s, Reason: v1alpha1.ReasonChecksPending, Severity: Critical, Since: start, Message: "the service has not started: " + checks.Message,
		Remedy: "Correct the check, or log in and repair the service", Command: s.command("ssh NAME"),
	}
}

// notice returns a problem if a host has announced the end of a guest that is still wanted.
func (s Subject) notice(cc *v1alpha1.ComputeContract) *Problem {
	announced := compute.Notice(cc)
	if announced == nil || compute.Departing(cc) {
		return nil
	}
	return &Problem{
		Subject: s, Reason: announced.Reason, Severity: Critical, Message: announced.Message, Since: announced.LastTransitionTime.Time,
		Deadline: timeOf(cc.Status.EndsAt), Remedy: "Copy the files that you need", Command: s.command("sftp NAME"),
	}
}

// ofUnowned returns the problems of a ComputeContract that belongs to no deployment.
func (s Subject) ofUnowned(cc *v1alpha1.ComputeContract, now time.Time) []Problem {
	problems := slices.Concat(s.ofContract(cc, now), found(s.notice(cc), s.outage(cc, now)), s.reported(cc, now))
	for i := range problems {
		if problems[i].replaces {
			problems[i].Remedy += recreateRemedy
		}
	}
	late := !compute.Placed(cc) && !cc.Status.Phase.Finished() && now.Sub(cc.CreationTimestamp.Time) >= patience
	if (late || cc.Status.Phase == v1alpha1.ComputeFailed) && !compute.ReleaseRequested(cc) {
		problems = append(problems, Problem{
			Subject: s, Reason: ReasonNoGuest, Severity: Critical, Message: cmp.Or(cc.Status.Message, "no host has started the guest"),
			Since: cc.CreationTimestamp.Time, Remedy: "Remove the cause, and create the ComputeContract again",
		})
	}
	return problems
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

func earliest(times ...time.Time) time.Time { return slices.MinFunc(times, time.Time.Compare) }

func timeOf(t *metav1.Time) time.Time { return ptr.Deref(t, metav1.Time{}).Time }

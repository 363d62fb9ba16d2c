package problem

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/model/view"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const recreateRemedy = ". Then delete the guest, and create it again"

// guest is one contract of a deployment.
type guest struct {
	Subject
	deployment           *view.Deployment
	status               v1alpha1.GuestStatus
	current, replacement *v1alpha1.ComputeContract
	now                  time.Time
	offers               []hosting.ComputeOffer
}

// ofGuests returns the problems of the deployments and of the guests that the workspace rents.
func (w *Workspace) ofGuests(now time.Time) (problems []Problem) {
	infras := map[string]bool{}
	for _, d := range w.Deployments {
		if d.Kind == view.Infras {
			infras[d.Name] = true
		}
	}
	for _, d := range w.Deployments {
		shadowed := d.Kind != view.Infras && infras[d.Name]
		whole := Subject{Object: d.Arg(), Kind: d.Kind.Name, Name: d.Name}
		losses := w.ofLosses(d, shadowed, now)
		problems = append(problems, found(w.withUsableRemedy(d, whole.ofDeployment(d, shadowed, now)))...)
		problems = slices.Concat(problems, w.ofRoutes(d, whole), found(w.ofTCPRoutes(d, whole)))
		problems = slices.Concat(problems, losses, ofShrunkenData(d, now), w.ofCertificates(d, whole, now))
		for _, v := range d.Guests(w.Contracts) {
			subject := Subject{d.GuestName(v.Contract, shadowed), d.Kind.Name, d.Name, v.Contract}
			g := guest{subject, d, v.Status(), v.Current, v.Replacement, now, w.Offers}
			if !slices.ContainsFunc(losses, g.isLostBy) {
				problems = slices.Concat(problems, g.problems(), g.reported(g.current, now), found(g.outage(g.current, now), g.outage(g.replacement, now)))
			}
		}
	}
	for name, cc := range w.Contracts {
		if cc.Labels[v1alpha1.LabelKind] == "" {
			problems = append(problems, Subject{Object: "cc/" + name, Kind: view.ComputeContracts.Name, Name: name}.ofUnowned(cc, now)...)
		}
	}
	return problems
}

// withUsableRemedy removes the advice to republish an invalid record if that cannot work. The problem may be nil.
func (w *Workspace) withUsableRemedy(d *view.Deployment, p *Problem) *Problem {
	invalid := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionRecordValid)
	if p == nil || invalid == nil || p.Reason != invalid.Reason || d.Spec.Record == nil {
		return p
	}
	switch i := slices.IndexFunc(w.Repos, func(r v1alpha1.AtprotoRepo) bool { return r.Name == d.Spec.Record.RepoRef.Name }); {
	case i >= 0 && w.Repos[i].Status.Access == v1alpha1.AccessRead:
		p.Remedy, p.Command = "Ask the account's owner to correct the record", nil
	case len(d.Spec.Contracts) == 0:
		p.Remedy, p.Command = "Correct the record, which `kubectl infra record` shows", nil
	}
	return p
}

// ofDeployment returns the problem of a deployment's own conditions, or nil.
func (s Subject) ofDeployment(d *view.Deployment, shadowed bool, now time.Time) *Problem {
	p := s.firstMatch(deploymentRules, d.Status.Conditions, now)
	if p == nil || p.Reason != v1alpha1.ReasonRecordChanged {
		return p
	}
	var commands [][]string // Each contract requires its own approval.
	for i := range d.Spec.Contracts {
		c := &d.Spec.Contracts[i]
		if compute.SecretWithheld(d.Spec, c) || compute.BackupsWithheld(d.Spec, c) || compute.ConnectionsWithheld(d.Spec, c) {
			commands = append(commands, []string{"agree", d.GuestName(c.Name, shadowed)})
		}
	}
	if len(commands) > 0 {
		p.Command, p.Then = commands[0], commands[1:]
	}
	return p
}

// isLostBy reports whether a loss describes the contract's current guest. It then says all there is to say.
func (g *guest) isLostBy(loss Problem) bool {
	return g.current != nil && g.current.Status.Attempt != nil && recovery.KeyOf(g.current.Status.Attempt) == loss.LostAward
}

func (g *guest) problems() []Problem {
	if g.status.Cause == fault.ReasonJobFailed || g.status.Cause == v1alpha1.ReasonDeadlineExceeded {
		return found(g.ofCause())
	}
	problems := g.ofContract(g.current, g.now)
	for i := range problems {
		if g.deployment.IsProject() && !problems[i].skipsBackup {
			g.adaptToProject(&problems[i])
		}
		if problems[i].skipsBackup {
			problems[i].Command = g.skipBackupCommand()
		} else if problems[i].Reason == v1alpha1.ReasonSuperseded && compute.StartedEmpty(g.current) {
			problems[i].preferStoredData()
		}
	}
	if change := cmp.Or(g.announcedEnd(), g.stuckReplacement()); change != nil {
		problems = append(problems, *change)
	}
	if len(problems) == 0 {
		problems = found(cmp.Or(g.faultOfState(), g.missingGuest(), g.slowOperation()))
	}
	if backups := g.unreadBackupProblem(); backups != nil {
		problems = append(problems, *backups)
	}
	for i := range problems {
		if problems[i].replaces {
			g.addLocalLimits(&problems[i])
			g.addReplacement(&problems[i])
		}
	}
	return problems
}

// skipBackupCommand repeats the command that has released the guest, without its final backup.
func (g *guest) skipBackupCommand() []string {
	switch c := g.deployment.Declared(g.Contract); {
	case g.deployment.Meta.DeletionTimestamp != nil:
		return []string{"delete", g.deployment.Arg(), "--skip-backup"}
	case c == nil || c.State == v1alpha1.ContractReleased:
		return g.command("release NAME --skip-backup")
	}
	return g.command("stage NAME --skip-backup")
}

// adaptToProject replaces the remedies that do not suit a Compose project.
func (g *guest) adaptToProject(p *Problem) {
	switch p.Reason {
	case v1alpha1.ReasonCheckFailed:
		p.Remedy = "See what fails, and let a running migration finish. A deploy recreates a container that keeps crashing. " +
			"If an update has broken the project, deploy a correction, or use deploy --rollback"
		p.Command = p.command("exec NAME -- infra-compose check")
		// The failed update is a problem of its own, but a notification can contain only this one.
		if update := g.firstMatch(guestRules(fault.ConditionProjectUpdated), g.current.Status.Conditions, g.now); update != nil && update.Severity == Critical {
			p.Remedy, p.Command = "The last update has failed, and could not be undone. "+update.Remedy, update.Command
		}
	case v1alpha1.ReasonPortClosed:
		p.Remedy = "Compare the route with the published ports. Then correct it with expose, or deploy a service that listens on 0.0.0.0"
		p.Command = p.command("compose NAME ps")
	case v1alpha1.ReasonSecretMissing:
		p.Remedy = "Deploy the project from its directory. That restores a deleted Secret, or prints the commands that allow the controller to read it"
		p.Command = p.command("deploy NAME")
	}
}

// preferStoredData replaces the advice to claim the backups for a guest that may have started with a wrong storage.
func (p *Problem) preferStoredData() {
	p.Remedy = "This guest started empty, and the storage has the data of another one. Copy what you need from this guest, and replace it with one that gets that data"
	p.Command, p.Then = p.command("stage NAME"), [][]string{p.command("request NAME")}
}

// needsSystem matches a script or a cloud-config that installs packages or uses systemd.
var needsSystem = regexp.MustCompile(`\b(apt|apt-get|dpkg|dnf|yum|apk|systemctl|service|docker)\s|\bpackages:`)

// addLocalLimits begins the remedy for a failed script with what no script can do in a local guest, if the script tries that.
func (g *guest) addLocalLimits(p *Problem) {
	if g.current == nil || !compute.Local(g.current) || !needsSystem.MatchString(g.current.Spec.UserData+"\n"+g.current.Spec.Prepare) {
		return
	}
	otherwise := strings.ToLower(p.Remedy[:1]) + p.Remedy[1:]
	p.Remedy = "A local guest cannot install packages or run systemd. If the script needs either, use a host that offers containers or virtual machines, " +
		"such as a dev server with --guests=container. Otherwise, " + otherwise
}

// addReplacement completes the remedy for a failed script. It prints the commands that end the guest only after
// the script has changed, so that nobody pastes them before reading the log.
func (g *guest) addReplacement(p *Problem) {
	switch c, cc := g.deployment.Declared(g.Contract), g.current; {
	case c == nil:
	case g.deployment.Kind != view.Infras:
		p.Remedy += recreateRemedy
	case c.Replace == v1alpha1.ReplaceOnChange:
		p.Remedy += ". The edit gets a new guest. To try again without an edit, stage and request the contract"
	case cc != nil && scriptEdited(c, cc):
		p.Remedy = "Your correction applies only to a new guest. End this guest, and request a new one"
		p.Command, p.Then = g.command("stage NAME"), [][]string{g.command("request NAME")}
	default:
		p.Remedy += ". Then stage and request the contract, which replaces this guest"
	}
}

// scriptEdited reports whether a contract's scripts are known to differ from those that its guest has run.
// The ComputeContract of an undeleted or adopted guest does not contain the scripts.
func scriptEdited(c *v1alpha1.Contract, cc *v1alpha1.ComputeContract) bool {
	return !compute.Adopted(cc) && (c.UserData != cc.Spec.UserData || c.Data.Script() != cc.Spec.Prepare)
}

// problem returns a problem that the guest's state describes.
func (g *guest) problem(reason string, severity Severity, remedy, command string) *Problem {
	return &Problem{
		Subject: g.Subject, Reason: reason, Severity: severity, Message: g.status.Message, Since: g.status.Since.Time,
		Remedy: remedy, Command: g.command(command),
	}
}

// announcedEnd returns the host's notice, with the remedy that fits the contract's data and move.
func (g *guest) announcedEnd() *Problem {
	p := g.notice(g.current)
	if p == nil {
		return nil
	}
	switch stuck := g.stuckReplacement(); {
	case !g.deployment.HasData(g.Contract):
	case stuck != nil && g.inDowntime():
		p.Message, p.Remedy, p.Command = p.Message+"; "+stuck.Message, stuck.Remedy, stuck.Command
	case stuck == nil && g.status.Move != nil && !g.status.Move.Blocked:
		p.Severity, p.Remedy, p.Command = Warning, "The guest is moving to another host. Check that it arrives in time", g.command("list NAME")
	default:
		p.Remedy, p.Command = "Move the guest to another host", g.command("move NAME --to HOST")
		if stuck != nil {
			p.Message += "; the move is blocked: " + strings.Replace(stuck.Message, " ("+p.Message+")", "", 1) // It can quote the notice.
		}
	}
	return p
}

func (g *guest) inDowntime() bool {
	return compute.Role(g.current) == v1alpha1.DataFenced || g.endedFirst()
}

// endedFirst reports whether a move has ended the old guest, and the new one does not work yet.
func (g *guest) endedFirst() bool {
	return slices.ContainsFunc(g.deployment.Status.Data, func(d v1alpha1.ContractDataStatus) bool { return d.Contract == g.Contract && d.Previous != nil })
}

// stuckReplacement returns a problem if the contract's guest cannot be moved or replaced.
func (g *guest) stuckReplacement() *Problem {
	cause := g.replacementObstacle()
	if cause == "" {
		return nil
	}
	var p *Problem
	switch {
	case g.inDowntime():
		p = g.problem(v1alpha1.ReasonMoveBlocked, Critical, "Remove the cause, or continue with the old guest", "move NAME --abort")
	case g.status.Move != nil || g.status.State == v1alpha1.GuestMoveBlocked:
		p = g.problem(v1alpha1.ReasonMoveBlocked, Warning, "Remove the cause, or cancel the move", "move NAME --abort")
	default:
		p = g.problem(fault.ReasonChangeNotApplied, Warning, "Remove the cause, or revert the edit of the contract", "")
		if g.status.Verdict == v1alpha1.VerdictFailed {
			p = cmp.Or(g.ofCause(), p)
		}
	}
	p.Message = cause
	return p
}

// replacementObstacle returns what keeps a new guest from taking over, or "".
func (g *guest) replacementObstacle() string {
	move := ptr.Deref(g.status.Move, v1alpha1.MoveStatus{})
	switch faults := g.ofContract(g.replacement, g.now); {
	case move.Reason == v1alpha1.ReasonMoveAborted || g.status.State == v1alpha1.GuestOnHold:
		return ""
	case move.Blocked:
		return move.Message
	case g.status.State == v1alpha1.GuestMoveBlocked, g.status.State == v1alpha1.GuestChanged,
		g.status.State == v1alpha1.GuestStopped && g.status.Cause == fault.ReasonChanged:
		return g.status.Message
	case len(faults) > 0:
		return "the new guest has a problem: " + faults[0].Message
	case g.endedFirst() && len(g.ofContract(g.current, g.now)) > 0:
		return move.Message
	case g.deployment.PhaseOf(g.Contract) == v1alpha1.ContractPhaseDeployed && g.findsNoHost(g.replacement):
		return cmp.Or(move.Message, g.status.Message, "no host has started the new guest")
	}
	return ""
}

// bidPatience is how long a host that is busy with other requests may take to bid.
const bidPatience = time.Minute

// findsNoHost reports whether a request has no bid, or whether the contract has waited too long for a host.
func (g *guest) findsNoHost(request *v1alpha1.ComputeContract) bool {
	hasWaited := func(limit time.Duration) bool {
		return g.status.WaitingSince != nil && g.now.Sub(g.status.WaitingSince.Time) >= limit
	}
	if !compute.FindsNoBid(request) {
		return hasWaited(patience)
	}
	mayBeBusy := compute.Reason(request, v1alpha1.ConditionBidderFound) == v1alpha1.ReasonNoBid && !compute.NobodyCanBid(request)
	return !mayBeBusy || g.status.WaitingSince == nil || hasWaited(bidPatience)
}

// missingGuest returns a problem if a requested contract has no guest. A request that fails and is
// retried remains the same problem.
func (g *guest) missingGuest() *Problem {
	d := g.deployment
	if c := d.Declared(g.Contract); c == nil || c.State != v1alpha1.ContractRequested || !g.runsHere() || d.Meta.DeletionTimestamp != nil {
		return nil
	}
	var p *Problem
	switch state := g.status.State; {
	case state == v1alpha1.GuestOnHold, state == v1alpha1.GuestDenied:
		return nil // The deployment has that problem.
	case state == v1alpha1.GuestComplete, state == v1alpha1.GuestEnded && d.Kind != view.Infras:
		return nil // A job is expected to end.
	case g.status.Doubt != "":
		p = g.problem(ReasonNoGuest, Critical, "The guest may still run. Adopt it if it is an orphan, and otherwise stage and request the contract", "orphans")
	case g.hasFinished():
		p = g.finishedRequest()
	case g.isUnclaimed():
		p = g.ofCause()
	default:
		p = g.missingHost()
	}
	if p != nil {
		p.Since = cmp.Or(g.status.WaitingSince, &g.status.Since).Time
	}
	return p
}

// finishedRequest returns the problem of a contract whose request has failed, or whose guest has ended.
func (g *guest) finishedRequest() (p *Problem) {
	switch {
	case g.current != nil && timeOf(g.current.Status.KeptUntil).After(g.now):
		p = g.problem(ReasonGuestEnded, Critical, "If you still need the guest, bring it back", "undelete NAME")
		p.Deadline = g.current.Status.KeptUntil.Time
	case g.deployment.Kind != view.Infras:
		p = g.problem(ReasonNoGuest, Critical, "Remove the cause, and create the guest again after deleting it", "delete NAME")
	default:
		p = g.problem(ReasonNoGuest, Critical, "Remove the cause, and request the contract again after staging it", "stage NAME")
		p.Then = [][]string{g.command("request NAME")}
	}
	return p
}

// missingHost returns a problem if no host takes the contract's request.
func (g *guest) missingHost() (p *Problem) {
	switch noHost, outage := g.findsNoHost(g.current), g.outage(g.current, g.now); {
	case noHost && outage != nil && !g.endedFirst():
		p = g.problem(ReasonNoGuest, Critical, outage.Remedy, "")
	case compute.DeclaresData(g.current) && compute.NobodyCanBid(g.current):
		p = g.problem(ReasonNoGuest, Critical, "Choose a host that may receive the data", "move NAME --to HOST")
	case !noHost:
		return nil
	case g.endedFirst():
		p = g.problem(ReasonNoGuest, Critical, "Remove the cause, or return to a guest like the old one", "move NAME --abort")
	case g.asksOwnOffer():
		p = g.problem(ReasonNoGuest, Critical, "Remove the cause, or ask for a smaller guest. Show your offer and its guests", "host")
	default:
		p = g.problem(ReasonNoGuest, Critical, "Ask the host for the cause, or choose another host", "offers")
	}
	p.Message = strings.TrimSuffix("the contract has no running guest: "+p.Message, ": ")
	return p
}

// isUnclaimed reports whether the contract's present request has waited too long for a requester.
func (g *guest) isUnclaimed() bool {
	waits := g.status.Cause == model.ReasonNotObserved && g.status.Step == v1alpha1.StepBidding
	return waits && g.replacement == nil && g.current != nil && !compute.Placed(g.current) && g.now.Sub(g.current.CreationTimestamp.Time) >= patience
}

// asksOwnOffer reports whether the workspace has an offer of the account that requests the guest.
func (g *guest) asksOwnOffer() bool {
	if g.current == nil || g.current.Status.Attempt == nil {
		return false
	}
	own := g.current.Status.Attempt.DID
	return compute.Permits(&g.current.Spec, own) && slices.ContainsFunc(g.offers, func(o hosting.ComputeOffer) bool { return o.Status.DID == own })
}

func (g *guest) hasFinished() bool {
	return g.status.State == v1alpha1.GuestEnded || g.status.State == v1alpha1.GuestFailed
}

// runsHere reports whether the contract's state is this installation's concern, unlike that of a record which it only shows.
func (g *guest) runsHere() bool {
	status := g.deployment.Status
	if slices.ContainsFunc(status.Requests, func(r v1alpha1.ContractRequest) bool { return r.Contract == g.Contract }) {
		return true
	}
	return !meta.IsStatusConditionFalse(status.Conditions, v1alpha1.ConditionExecuting) && !meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionRecordEnded)
}

// usualDurations lists how long a transitional state may last while no data is transferred.
var usualDurations = map[v1alpha1.GuestState]time.Duration{
	v1alpha1.GuestEnding: releasePatience, v1alpha1.GuestRestoring: releasePatience,
	v1alpha1.GuestMoving: installPatience, v1alpha1.GuestStarting: installPatience, v1alpha1.GuestStopping: installPatience,
}

// slowOperation returns a problem if an operation reports no failure, but does not finish.
func (g *guest) slowOperation() *Problem {
	limit, transitional := usualDurations[g.status.State]
	switch {
	case !transitional || g.status.Since.IsZero() || g.now.Sub(g.status.Since.Time) < limit:
		return nil
	case compute.Data(g.current).Progress != nil || compute.Data(g.replacement).Progress != nil:
		return nil
	}
	p := g.problem(ReasonSlow, Warning, "Check that the controllers run, and read the conditions", "tree "+g.deployment.Arg())
	p.Message = strings.TrimSuffix(fmt.Sprintf("the guest is still %s: %s", g.status.State, p.Message), ": ")
	return p
}

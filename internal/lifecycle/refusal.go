package lifecycle

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Refusal is an action that the API server rejects until a user changes something. Temporary failures
// are retried and do not appear in the status.
type Refusal struct {
	// Do is the refused action.
	Do Verb
	// Contract is the affected contract. It is empty for an action on the deployment.
	Contract string
	// Reason is a reason of the ContractsAdmitted condition.
	Reason string
	// Text is the API server's error message.
	Text string
}

// refusalUpdateInterval is the minimum time between updates to a refusal's message. An error's text
// can differ on each attempt. Without this interval, such an error would cause an endless loop of
// status writes and retries.
const refusalUpdateInterval = 30 * time.Second

// messageNames reports a name collision.
const messageNames = "the names for its ComputeContract belong to other objects; rename it, or delete them"

// refused returns the prefix of a refusal's message.
func (v Verb) refused() string {
	what := map[Verb]string{
		Create: "creation", Release: "release", SetPower: "power request", SetBaseline: "annotation", SetData: "change of the data settings", RequestProbe: "probe request",
		Delete: "deletion", Forget: "removal of the finalizer",
		RemoveFinalizer: "end of the deployment's finalizer", End: "deletion of the deployment", AddFinalizer: "the deployment's finalizer",
	}
	return what[v] + " refused: "
}

// Refuse returns a status that reports the first refusal, and names all contracts with the same
// refusal. The second result is false if the status does not need to be written.
//
// A message in which only the numbers have changed is not written, because every retry would then cause a write. The
// message is not published in the record, because the errors of webhooks are private to the workspace.
func Refuse(d *Deployment, refusals []Refusal, now time.Time) (status v1alpha1.EphemeralInfraStatus, changed bool) {
	status = d.Status
	if len(refusals) == 0 {
		return status, false
	}
	first := refusals[0]
	var names []string
	for _, r := range refusals {
		if r.Do == first.Do && r.Reason == first.Reason && r.Contract != "" && !slices.Contains(names, r.Contract) {
			names = append(names, r.Contract)
		}
	}
	ours := first.Do.refused()
	if len(names) > 0 {
		ours += joinNames(names) + ": "
	}
	for i := 0; first.Do == AddFinalizer && i < len(d.Spec.Contracts); i++ { // No contract can be requested without it.
		if c := &d.Spec.Contracts[i]; modeLive.want(c) == wantRequested {
			names = append(names, c.Name)
		}
	}
	next := condition(v1alpha1.ConditionContractsAdmitted, false, first.Reason, printable.Prefix(ours+d.hideSecrets(first.Text), maxMessage), d.Generation, now)
	if last := meta.FindStatusCondition(status.Conditions, next.Type); last != nil && last.ObservedGeneration == next.ObservedGeneration && status.RefusedAction != "" {
		same := last.Reason == next.Reason && strings.HasPrefix(last.Message, ours) && shape(last.Message) == shape(next.Message)
		if same || now.Before(last.LastTransitionTime.Add(refusalUpdateInterval)) {
			return status, last.Reason == next.Reason && d.refuseEntries(&status, names, now)
		}
	}
	// A different refusal counts as a transition, which restarts refusalUpdateInterval.
	status.Conditions = slices.DeleteFunc(slices.Clone(status.Conditions), func(c metav1.Condition) bool { return c.Type == next.Type })
	status.Conditions = append(status.Conditions, next)
	var was model.Health
	if c := meta.FindStatusCondition(status.Conditions, model.ConditionStalled); c != nil {
		was = model.Stalled(c.Reason, c.Message)
	}
	status.ObservedGeneration, status.RefusedAction = d.Generation, string(first.Do)
	model.SetHealth(&status.Conditions, d.withObstacles(was, status.Conditions), d.Generation, now)
	d.refuseEntries(&status, names, now)
	return status, true
}

// refusal returns the health that the condition ContractsAdmitted causes.
func (d *Deployment) refusal(conditions []metav1.Condition) model.Health {
	switch c := meta.FindStatusCondition(conditions, v1alpha1.ConditionContractsAdmitted); {
	case c == nil || c.ObservedGeneration != d.Generation: // An edit may have fixed the cause.
		return model.Health{}
	case c.Reason == v1alpha1.ReasonWebhookFailed || c.Reason == v1alpha1.ReasonQuotaExceeded:
		return model.Reconciling(c.Reason, c.Message)
	default:
		return model.Stalled(c.Reason, c.Message)
	}
}

// refuseEntries adds the stored refusal to the entries of some contracts and to Ready, and reports whether any has changed.
func (d *Deployment) refuseEntries(status *v1alpha1.EphemeralInfraStatus, contracts []string, now time.Time) bool {
	before, refusal := status.States, d.refusal(status.Conditions)
	status.States = slices.Clone(before)
	for i := range status.States {
		if g := &status.States[i]; slices.Contains(contracts, g.Contract) {
			refuse(g, refusal)
			g.Message = printable.Prefix(g.Message, messageLimit(len(before)))
			if g.State != before[i].State {
				g.Since = metav1.NewTime(now).Rfc3339Copy()
			}
		}
	}
	status.Conditions = slices.Clone(status.Conditions)
	if ready := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionReady); ready != nil && ready.Message != "" && ready.Message == unreadiness(before).Message {
		ready.Reason, ready.Message = unreadiness(status.States).Reason, unreadiness(status.States).Message
	}
	return !equality.Semantic.DeepEqual(before, status.States)
}

// refuse gives an entry the verdict of a refusal, unless the contract has failed for another reason.
func refuse(g *v1alpha1.GuestStatus, refusal model.Health) {
	if g.Verdict == v1alpha1.VerdictFailed && (refusal.Type != model.ConditionStalled || g.Cause == v1alpha1.ConditionOnHold) {
		return
	}
	g.Verdict, g.Cause, g.Message = model.VerdictOf(refusal), refusal.Reason, refusal.Message
	if g.State == v1alpha1.GuestRequesting && g.Verdict == v1alpha1.VerdictFailed {
		g.State, g.Reason = v1alpha1.GuestDenied, refusal.Reason
	}
}

// admittedCondition updates the ContractsAdmitted condition. It keeps an earlier refusal in the
// condition while the refused action is still being retried. It also reports name collisions.
func (o *Observed) admittedCondition(conditions *[]metav1.Condition, set func(kind string, is bool, reason, message string), results []result, next *Decision) {
	const kind = v1alpha1.ConditionContractsAdmitted
	taken := namesOf(results, func(r result) bool { return r.taken })
	switch c := meta.FindStatusCondition(*conditions, kind); {
	case c != nil && next.asks(Verb(next.Status.RefusedAction)):
	case taken != "":
		set(kind, false, v1alpha1.ReasonNameTaken, Create.refused()+taken+": "+messageNames)
		next.Status.RefusedAction = string(Create)
	default:
		meta.RemoveStatusCondition(conditions, kind)
		next.Status.RefusedAction = ""
	}
}

// asks reports whether the decision contains an action with the given verb.
func (d *Decision) asks(verb Verb) bool {
	return d.AddFinalizer && verb == AddFinalizer || slices.ContainsFunc(d.Actions, func(a Action) bool { return a.Do == verb })
}

var (
	// figures matches the words that vary between refusals, such as amounts, times and IDs.
	figures = regexp.MustCompile(`\w*\d\w*`)
	// values matches the field values that validation errors quote.
	values = regexp.MustCompile(`(?s)value: ("(?:\\.|[^"\\])*"|\{.*\}|\[.*\]|map\[.*\])`)
	// words matches any word that could be the name of a Secret.
	words = regexp.MustCompile(`[\w.-]*\w`)
)

// shape replaces the words that vary in a message with a constant, so that messages can be
// compared.
func shape(text string) string { return figures.ReplaceAllString(text, "0") }

// hidden replaces redacted text.
const hidden = "(hidden)"

// hideSecrets removes field values and the names of the deployment's Secrets from a message.
func (d *Deployment) hideSecrets(text string) string {
	text = values.ReplaceAllString(text, "value: "+hidden)
	return words.ReplaceAllStringFunc(text, func(word string) string {
		for i := range d.Spec.Secrets {
			if ref := d.Spec.Secrets[i].SecretRef; word == ref.Name || word == ref.Namespace {
				return hidden
			}
		}
		for i := range d.Spec.Backups {
			if ref := d.Spec.Backups[i].SecretRef; ref != nil && (word == ref.Name || word == ref.Namespace) {
				return hidden
			}
		}
		return word
	})
}

// Redact wraps err so that its message omits field values. The message also omits the names of the
// deployment's Secrets. An API error can quote the request, and so can reveal these values and
// names.
func (d *Deployment) Redact(err error) error { return &redactedError{err, d.hideSecrets(err.Error())} }

// redactedError replaces the message of an error.
type redactedError struct {
	err  error
	text string
}

func (h *redactedError) Error() string { return h.text }

// Unwrap returns the original error.
func (h *redactedError) Unwrap() error { return h.err }

package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// dataWorld applies decisions to an Infra with one contract that has data. A test plays the
// requester and the backup controller.
type dataWorld struct {
	t       *testing.T
	d       *Deployment
	guests  []*v1alpha1.ComputeContract
	now     time.Time
	backups []v1alpha1.Backup
}

func newDataWorld(t *testing.T) *dataWorld {
	w := &dataWorld{t: t, d: infra(v1alpha1.ContractRequested), now: now}
	c := w.contract()
	c.Replace, c.BidderDIDs, c.Data = v1alpha1.ReplaceOnChange, []string{hostA, hostB}, &v1alpha1.ContractData{Paths: []string{"/srv"}}
	w.agree()
	return w
}

// servingWorld returns a world whose first guest runs on hostA.
func servingWorld(t *testing.T) *dataWorld {
	w := newDataWorld(t)
	w.settle()
	w.place(w.guests[0], hostA)
	w.claim(w.guests[0])
	w.configure(w.guests[0], metav1.ConditionTrue)
	w.expect("guests: Active")
	return w
}

func (w *dataWorld) contract() *v1alpha1.Contract { return &w.d.Spec.Contracts[0] }

func (w *dataWorld) agree() {
	w.d.Spec.Backups = []v1alpha1.ContractBackup{{Contract: "front", Recipient: w.contract().BackupRecipient()}}
}

func (w *dataWorld) edit(vmName string) { w.contract().VMName = vmName }

func (w *dataWorld) find(name string) *v1alpha1.ComputeContract {
	for _, cc := range w.guests {
		if cc != nil && cc.Name == name {
			return cc
		}
	}
	return nil
}

// settle reconciles until nothing changes. It checks after each action that at most one guest is Active.
func (w *dataWorld) settle() {
	w.t.Helper()
	for range 20 {
		o := &Observed{Deployment: w.d, Now: w.now, Gate: Verdict{Allowed: true}, Listed: true, Found: map[string]*v1alpha1.ComputeContract{}, Replacements: map[string]*v1alpha1.ComputeContract{}}
		for _, q := range Lookups(w.d, o.Gate) {
			if q.Replacement {
				o.Replacements[q.Contract] = w.find(q.Name).DeepCopy()
			} else {
				o.Found[q.Contract] = w.find(q.Name).DeepCopy()
			}
		}
		decision := Decide(o)
		if !decision.Changed && len(decision.Actions) == 0 {
			return
		}
		w.d.Status = decision.Status
		for i := range decision.Actions {
			w.apply(&decision.Actions[i])
			if active := slices.DeleteFunc(slices.Clone(w.guests), func(cc *v1alpha1.ComputeContract) bool {
				return compute.Role(cc) != v1alpha1.DataActive || Finished(cc)
			}); len(active) > 1 {
				w.t.Fatalf("got %d Active guests, want at most 1", len(active))
			}
		}
	}
	w.t.Fatalf("the decisions do not settle: %s", w)
}

func (w *dataWorld) apply(a *Action) {
	switch cc := w.find(a.Name); a.Do {
	case Create:
		cc = applied(w.t, w.d, a)
		cc.UID, cc.CreationTimestamp = types.UID(fmt.Sprint("uid", len(w.guests))), metav1.NewTime(w.now)
		cc.Status.Data = &v1alpha1.GuestDataStatus{}
		w.set(cc, v1alpha1.ConditionPowerApplied, metav1.ConditionTrue, v1alpha1.ReasonPowerApplied)
		w.guests = append(w.guests, cc)
	case SetData:
		cc.Spec, cc.Annotations = a.Edited.Spec, a.Edited.Annotations
	case SetPower:
		cc.Spec.SetPower(a.Power)
	case Release:
		cc.Spec.Release = true
	case RequestProbe:
		w.set(cc, v1alpha1.ConditionFailureConfirmed, metav1.ConditionTrue, v1alpha1.ReasonProbeFailed)
	case Delete:
		w.guests[slices.Index(w.guests, cc)] = nil
	default:
		w.t.Fatalf("got the unexpected action %s", a.Do)
	}
}

// String lists the roles of all guests in the order of their creation, and the reason of Moving.
func (w *dataWorld) String() string {
	var guests []string
	for _, cc := range w.guests {
		switch {
		case cc == nil:
			guests = append(guests, "deleted")
		case cc.Spec.Release:
			guests = append(guests, strings.TrimSpace("released "+string(cc.Spec.DataRole)))
		default:
			guests = append(guests, string(cc.Spec.DataRole))
		}
	}
	text := "guests: " + cmp.Or(strings.Join(guests, ", "), "none")
	if reason := w.condition(v1alpha1.ConditionMoving).Reason; reason != "" {
		text += "; move: " + reason
	}
	return text
}

func (w *dataWorld) expect(want string) {
	w.t.Helper()
	if w.settle(); w.String() != want {
		w.t.Fatalf("got %q, want %q; conditions: %+v", w, want, w.d.Status.Conditions)
	}
}

func (w *dataWorld) condition(kind string) metav1.Condition {
	if c := meta.FindStatusCondition(w.d.Status.Conditions, kind); c != nil {
		return *c
	}
	return metav1.Condition{}
}

func (w *dataWorld) expectCondition(kind string, status metav1.ConditionStatus, reason, text string) {
	w.t.Helper()
	w.settle()
	if c := w.condition(kind); c.Status != status || c.Reason != reason || !strings.Contains(c.Message, text) {
		w.t.Fatalf("%s = %+v, want status %q, reason %q and a message with %q", kind, c, status, reason, text)
	}
}

func (w *dataWorld) set(cc *v1alpha1.ComputeContract, kind string, status metav1.ConditionStatus, reason string) {
	meta.SetStatusCondition(&cc.Status.Conditions, metav1.Condition{Type: kind, Status: status, Reason: reason, Message: "about " + reason, LastTransitionTime: metav1.NewTime(w.now)})
}

func (w *dataWorld) place(cc *v1alpha1.ComputeContract, host string) {
	cc.Status.Phase, cc.Status.Winner, cc.Status.Receipt = v1alpha1.ComputeRequesting, host, &v1alpha1.ContractReceipt{}
	cc.Status.KeepSeconds = new(int32(3600))
}

func (w *dataWorld) backUp(cc *v1alpha1.ComputeContract, kind v1alpha1.BackupKind) string {
	w.now = w.now.Add(time.Second)
	b := v1alpha1.Backup{ID: fmt.Sprintf("%08x", len(w.backups)), Time: metav1.NewTime(w.now), Kind: kind, Generation: cc.Status.Data.Generation}
	w.backups = slices.Concat([]v1alpha1.Backup{b}, w.backups)
	cc.Status.Data.Backups, cc.Status.Data.ObservedRequest = w.backups, cc.Spec.Backup.Request
	w.set(cc, v1alpha1.ConditionBackedUp, metav1.ConditionTrue, v1alpha1.ReasonBackedUp)
	return b.ID
}

func (w *dataWorld) claim(cc *v1alpha1.ComputeContract) {
	cc.Status.Data.Generation = newest(w.backups).Generation + 1
	w.backUp(cc, v1alpha1.BackupClaim)
	w.set(cc, v1alpha1.ConditionRestored, metav1.ConditionTrue, v1alpha1.ReasonRestored)
}

func (w *dataWorld) configure(cc *v1alpha1.ComputeContract, status metav1.ConditionStatus) {
	cc.Status.Phase, cc.Status.HeldAt = v1alpha1.ComputeHeld, new(metav1.NewTime(w.now))
	w.set(cc, v1alpha1.ConditionConfigured, status, v1alpha1.ReasonUserDataRuns)
}

// A move waits for another controller in these states. From restoring on, the new guest is Active.
const (
	waitingForHost = iota
	backingUp
	copyingData
	finalBackup
	restoring
	starting
)

var moveStates = []string{
	waitingForHost: "guests: Active, Standby; move: WaitingForHost",
	backingUp:      "guests: Active, Standby; move: CopyingData",
	copyingData:    "guests: Active, Standby; move: CopyingData",
	finalBackup:    "guests: Fenced, Standby; move: FinalBackup",
	restoring:      "guests: Fenced, Active; move: Restoring",
	starting:       "guests: Fenced, Active; move: Starting",
}

// moveUntil runs a move that has just become due up to the given state.
func (w *dataWorld) moveUntil(state int) (old, next *v1alpha1.ComputeContract) {
	w.t.Helper()
	w.expect(moveStates[waitingForHost])
	old, next = w.guests[0], w.guests[1]
	for i, do := range []func(){
		func() { w.place(next, hostB) },
		func() { w.backUp(old, v1alpha1.BackupScheduled) },
		func() { next.Status.Data.Restored = next.Spec.Backup.Latest },
		func() {
			old.Status.Data.FenceID, old.Status.Data.FinalBackup = "f", w.backUp(old, v1alpha1.BackupFinal)
		},
		func() { w.claim(next) },
	}[:state] {
		do()
		w.expect(moveStates[i+1])
	}
	return old, next
}

// atEveryState runs a test for a move at each of its states.
func atEveryState(t *testing.T, test func(w *dataWorld, old, next *v1alpha1.ComputeContract, state int)) {
	t.Helper()
	for state, name := range moveStates {
		t.Run(name, func(t *testing.T) {
			w := servingWorld(t)
			w.edit("larger")
			old, next := w.moveUntil(state)
			test(w, old, next, state)
		})
	}
}

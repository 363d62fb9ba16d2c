package requester

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const portSSH = "ssh"

// awaitGuest waits for the winner's receipt and accepts it.
func (d *decider) awaitGuest() {
	if d.Late && d.Now.Sub(d.a.AwardedAt.Time) > bidWindow { // the bidder's timeout starts when the award is published
		d.a.AwardedAt = d.now()
	}
	limit := d.readyDeadline(d.a.AwardedAt.Time)
	d.requeueBy(limit)
	d.requeueBy(d.Now.Add(outageInterval))
	d.retryUnreadReceipt()
	late := !d.Now.Before(limit)
	switch r := d.Receipt; {
	case d.InvalidReceipt:
		d.fail("wrote a receipt that is not valid")
	case r != nil && !d.ours(r):
		if late {
			d.fail("wrote a receipt for another bid or request")
		}
	case r != nil && market.IsFinal(r.Value.State):
		d.endedBeforeAcceptance(r.Value)
	case d.LoginErr != nil:
		d.awaitLogin(late)
	case r != nil && r.Value.State == market.ReceiptHeld:
		if bad := d.accept(r); bad != "" {
			d.fail("provided an unusable guest: " + bad)
		}
	case r == nil && d.Withdrawn && d.awardDelayed():
		d.close(v1alpha1.ReasonFailed, "the bid was withdrawn before the award could be published", "")
	case r == nil && d.Withdrawn:
		d.fail("has withdrawn or changed its bid")
	case r == nil && late:
		d.fail(fmt.Sprintf("provided no guest within %s", d.readyTimeout()))
	case late:
		d.fail(fmt.Sprintf("provided no guest within %s%s", d.readyTimeout(), reasonOf(r.Value.Reason)))
	case r != nil && reasonOf(r.Value.Reason) != "":
		d.setProgress(v1alpha1.ReasonAwarded, "waiting for the guest"+reasonOf(r.Value.Reason))
	}
}

// endedBeforeAcceptance closes an attempt whose receipt became final before it was accepted.
func (d *decider) endedBeforeAcceptance(r *socialweb.MarketReceipt) {
	why := "did not create the guest" + reasonOf(r.Reason)
	switch {
	case r.State == market.ReceiptEnded && r.ExitCode != nil && d.Contract.Spec.UserData != "":
		d.followReceipt() // the user data ran, so this status was restored from a backup
	case d.awardDelayed():
		d.close(v1alpha1.ReasonFailed, "the award was published late, and "+d.status.Winner+" "+why, "")
	default:
		d.fail(why)
	}
}

// ours reports whether a receipt refers to the awarded rfp and bid.
func (d *decider) ours(r *Receipt) bool {
	return market.Same(r.Value.Rfp, refOf(&d.a.RFP)) && market.Same(r.Value.Bid, refOf(d.a.Bid))
}

// accept pins the guest's endpoints and host keys in the status, so that later edits to the receipt
// have no effect. If the endpoints or keys are unusable, it returns the reason. Otherwise, it
// returns "".
func (d *decider) accept(r *Receipt) string {
	endpoints, bad := d.endpoints(r.Value)
	switch {
	case bad != "":
		return bad
	case len(r.Value.SshHostKeys) == 0:
		return "its receipt has no host key"
	case !validHostKeys(r.Value.SshHostKeys):
		return "its receipt has a malformed host key"
	case d.hasOtherDisk(r.Value):
		return "its host keys are not those of the kept disk"
	}
	d.recordKeepPeriod(r.Value)
	d.pinEndpoints(r, endpoints)
	d.status.SSHHostKeys = r.Value.SshHostKeys
	return ""
}

// endpoints returns the endpoints for SSH and for every requested port. If an endpoint is missing
// or not allowed, it returns the reason instead.
func (d *decider) endpoints(r *socialweb.MarketReceipt) (out []v1alpha1.ContractEndpoint, bad string) {
	wanted := []string{portSSH}
	for _, p := range d.Contract.Spec.Ports {
		wanted = append(wanted, p.Name)
	}
	for _, name := range wanted {
		i := slices.IndexFunc(r.Endpoints, func(e *socialweb.MarketReceipt_Endpoint) bool { return e.Name == name })
		if i < 0 {
			return nil, "its receipt has no endpoint " + name
		}
		e := r.Endpoints[i]
		if bad := checkAddress(name, e.Address, d.AllowPrivate); bad != "" {
			return nil, bad
		}
		out = append(out, v1alpha1.ContractEndpoint{Name: name, Address: e.Address, Port: int32(e.Port)})
	}
	return out, ""
}

// compare sets conditions in two cases: the receipt has changed since it was accepted, or the
// receipt announces the guest's end.
func (d *decider) compare() {
	d.compareAddress()
	if d.ours(d.Receipt) {
		d.recordKeepPeriod(d.Receipt.Value)
	}
	if at := d.Receipt.Value.EndsAt; at != nil && d.ours(d.Receipt) {
		d.setCondition(v1alpha1.ConditionEnding, metav1.ConditionTrue, v1alpha1.ReasonNotice, "the bidder will end the guest at "+printable.Message(*at)+reasonOf(d.Receipt.Value.Reason))
		end, _ := time.Parse(time.RFC3339, *at) // The lexicon checks the format.
		d.status.EndsAt = statusTime(end)
	} else {
		d.status.EndsAt = nil
		meta.RemoveStatusCondition(&d.status.Conditions, v1alpha1.ConditionEnding)
	}
}

func reasonOf(reason *string) string {
	if reason == nil || *reason == "" {
		return ""
	}
	return ": " + printable.Quote(*reason)
}

package recoverplan

import (
	"cmp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// State says what happens to a contract.
type State string

// A contract in one of these states has a guest after the recovery.
const (
	// InPlace means that this installation already has the guest, or has requested it.
	InPlace State = "InPlace"
	// Adopted means that the guest still exists at another host.
	Adopted State = "Adopted"
	// MachineLost, HostEnded, Replaced and Revived get a new guest. The old one ran on the earlier machine, was ended
	// by its host, does not answer, or was deleted.
	MachineLost State = "MachineLost"
	HostEnded   State = "HostEnded"
	Replaced    State = "Replaced"
	Revived     State = "Revived"
)

// A contract in one of these states is left out, unless the user names it.
const (
	// Deleted means that the user has deleted, staged or released the contract.
	Deleted State = "Deleted"
	// Finished means that the guest has ended by itself.
	Finished State = "Finished"
	// OtherAccount means that another account has rented the guest of the newest backup.
	OtherAccount State = "OtherAccount"
)

// A contract in one of these states needs the user.
const (
	// Silent means that the guest's host reports no end, but the guest does not answer.
	Silent State = "Silent"
	// Ambiguous means that the contract has an orphan that may lack its data.
	Ambiguous State = "Ambiguous"
	// NoBackup means that the contract cannot be matched to a guest, or that its data is not in the storage.
	NoBackup   State = "NoBackup"
	NoManifest State = "NoManifest"
	NoSecret   State = "NoSecret"
	Locked     State = "Locked"
	// Unusable means that Backup.Failure keeps the contract from getting its data.
	Unusable State = "Unusable"
	// OtherStorage means that the contract reads its backups from Item.Location, which is not that of the plan.
	OtherStorage State = "OtherStorage"
	// NewerData means that the contract's guest has started from another storage, with older data than this one has.
	NewerData State = "NewerData"
)

// NewGuest reports whether the plan requests a guest.
func (s State) NewGuest() bool {
	return s == MachineLost || s == HostEnded || s == Replaced || s == Revived
}

// Recovered reports whether the contract has a guest after the recovery.
func (s State) Recovered() bool { return s == InPlace || s == Adopted || s.NewGuest() }

// LeftOut reports whether the user presumably does not want the contract back.
func (s State) LeftOut() bool { return s == Deleted || s == Finished || s == OtherAccount }

// lacksBackup reports whether another run can recover the contract, once it can use the right backup and Secret.
func (s State) lacksBackup() bool {
	return s == Unusable || s == Locked || s == NoSecret || s == OtherStorage
}

// Item is the part of a plan for one contract.
type Item struct {
	Ref
	State State
	// Backup and Manifest are nil if the storage has none.
	Backup   *Backup
	Manifest *v1alpha1.Infra
	// Guest is the contract's last guest. It is the zero value if the account has no award for it.
	Guest recovery.Rental
	// Declared is the contract as the installation has it, or else as the manifest has it. It can be nil.
	Declared *v1alpha1.Contract
	// Alone is true if the Infra has no other contract.
	Alone bool
	// Request is the contract's unfinished ComputeContract, or nil.
	Request *v1alpha1.ComputeContract
	// Location is the storage of the contract's entry in spec.backups. Elsewhere is true if the plan reads another one.
	Location  v1alpha1.SecretReference
	Elsewhere bool
	// Incomplete is true if the contract has a guest after the recovery, but lacks its Secret or its entry in spec.backups.
	Incomplete bool
	// private is the Infra whose private fields apply after the recovery, or nil.
	private *v1alpha1.Infra
	// rentals lists all guests of the contract, oldest first.
	rentals []recovery.Rental
}

// Secret returns the Secret that the contract has after the recovery, or nil.
func (item *Item) Secret() *v1alpha1.SecretReference {
	if item.private == nil {
		return nil
	}
	return compute.SecretOf(&item.private.Spec, item.Contract)
}

// Stopped reports whether the manifest declares a guest that is switched off.
func (item *Item) Stopped() bool {
	c := contractOf(item.Manifest, item.Contract)
	return c != nil && c.PowerState == v1alpha1.PowerStopped
}

// item matches a contract to its backup and its guests. A private contract's awards name it only by a digest of a lost
// UID, so the newest backup is the only link to them.
func (f *Facts) item(r Ref) Item {
	item := Item{Ref: r, Manifest: f.manifest(r.Name)}
	if i := slices.IndexFunc(f.Backups, func(b Backup) bool { return b.Ref == r }); i >= 0 {
		item.Backup = &f.Backups[i]
	}
	for _, rental := range f.History {
		if item.Backup != nil && item.Backup.Award == market.URI(f.DID, recovery.AwardKey(rental.Key)) {
			item.Guest = rental
		}
	}
	infra, subject := f.infra(r.Name), item.Guest.Subject
	for _, rental := range f.History {
		public := infra != nil && infra.Status.Record != nil && rental.For(infra.Status.Record.URI, r.Contract)
		if public || rental.Key == item.Guest.Key || subject != nil && rental.For(subject.Record, subject.Contract) {
			item.rentals = append(item.rentals, rental)
		}
	}
	if item.Backup == nil && len(item.rentals) > 0 {
		item.Guest = item.rentals[len(item.rentals)-1]
	}
	item.Declared, item.Request = contractOf(cmp.Or(infra, item.Manifest), r.Contract), f.request(r)
	item.Alone = item.Declared != nil && len(cmp.Or(infra, item.Manifest).Spec.Contracts) == 1
	if item.private = infra; infra == nil || lacksPrivateFields(infra) {
		item.private = item.Manifest
	}
	if item.BackedUp() {
		item.Location = ptr.Deref(item.private.Spec.BackupOf(r.Contract).SecretRef, v1alpha1.SecretReference{})
		item.Elsewhere = WithNamespace(item.Location) != WithNamespace(f.Location)
	}
	return item
}

// WithNamespace returns a reference that names its namespace.
func WithNamespace(ref v1alpha1.SecretReference) v1alpha1.SecretReference {
	ref.Namespace = cmp.Or(ref.Namespace, metav1.NamespaceDefault)
	return ref
}

// BackedUp reports whether the contract has an entry in spec.backups after the recovery.
func (item *Item) BackedUp() bool {
	return item.private != nil && item.private.Spec.BackupOf(item.Contract) != nil
}

// Unrelated reports whether only this installation knows the contract, so that a recovery does not wait for it.
func (item *Item) Unrelated() bool {
	return item.State == InPlace && item.Manifest == nil && len(item.rentals) == 0
}

// HasData reports whether the contract declares directories to back up.
func (item *Item) HasData() bool { return item.Declared != nil && item.Declared.Data != nil }

// startedFromOlderData reports whether the contract's guest has come from another storage, although an earlier guest has
// left a newer backup in this one.
func (item *Item) startedFromOlderData() bool {
	data := compute.Data(item.Request)
	if !item.Elsewhere || item.Backup == nil || compute.Adopted(item.Request) || item.Backup.Time.After(item.Request.CreationTimestamp.Time) {
		return false
	}
	i := slices.IndexFunc(data.Backups, func(b v1alpha1.Backup) bool { return b.Generation != data.Generation })
	return i >= 0 && item.Backup.Time.After(data.Backups[i].Time.Time)
}

func (f *Facts) stateOf(item *Item, o *Options) State {
	c, b := item.Request, item.Backup
	requested := c != nil && !c.Spec.Release && (c.Status.Attempt != nil || !slices.ContainsFunc(item.rentals, f.orphan))
	switch {
	case requested && item.startedFromOlderData():
		return NewerData
	case requested:
		return InPlace
	case item.Elsewhere && item.Guest.Key == "" && (b == nil || b.Locked):
		return OtherStorage
	case b == nil && item.Guest.Key == "":
		return NoBackup
	case b == nil:
	case b.Locked:
		return Locked
	case b.Failure != "" && b.Time.IsZero():
		return Unusable
	case item.Manifest == nil:
		return NoManifest
	}
	return f.feasible(item, f.stateOfGuest(item, o))
}

// feasible returns the state of a contract's guest, or the reason why the contract cannot have that guest.
func (f *Facts) feasible(item *Item, state State) State {
	switch {
	case !state.Recovered():
		return state
	case item.Declared == nil:
		return NoManifest
	case state == Adopted:
		return state
	case item.HasData() && item.Elsewhere:
		return OtherStorage
	case item.HasData() && item.Backup == nil:
		return NoBackup
	case item.Backup != nil && item.Backup.Failure != "":
		return Unusable
	case f.LacksSecret[item.Ref]:
		return NoSecret
	}
	return state
}

// stateOfGuest decides by the awards and the receipts.
func (f *Facts) stateOfGuest(item *Item, o *Options) State {
	g := item.Guest
	survives := func(r recovery.Rental) bool { return r.Live() && !f.gone(r) }
	switch {
	case survives(g) && !f.orphan(g):
		return Ambiguous // Another contract has adopted the guest.
	case survives(g) && (f.Answering[g.Receipt.Key] || g.Receipt.Stopped):
		return Adopted
	case survives(g) && !o.ReplaceUnreachable:
		return Silent
	case slices.ContainsFunc(item.rentals, func(r recovery.Rental) bool { return r.Key != g.Key && survives(r) }):
		return Ambiguous
	case survives(g):
		return Replaced
	}
	state := f.stateOfEndedGuest(item)
	if state.LeftOut() && len(o.Names) > 0 {
		return Revived
	}
	return state
}

func (f *Facts) stateOfEndedGuest(item *Item) State {
	switch g := item.Guest; {
	case g.Key == "" && !strings.HasPrefix(item.Backup.Award, "at://"+f.DID+"/"):
		return OtherAccount
	case g.Key == "" || g.Released && g.Outcome == "":
		return Deleted
	case g.Receipt.State == market.ReceiptEnded:
		return Finished
	case item.Backup == nil && g.Released && (g.Outcome == recovery.OutcomeFailed || g.Receipt.State == ""):
		return Finished // It may be a job that must not run again.
	case g.Bidder == f.DID && (g.Receipt.Claimant != f.Offer || g.Outcome == recovery.OutcomeEnded):
		return MachineLost
	}
	return HostEnded
}

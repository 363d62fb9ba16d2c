// Package recoverplan decides, without I/O, how `kubectl infra recover` brings back the guests of a lost installation.
// The package internal/client/rescue carries out that plan.
//
// A plan keeps no state. Each step leaves facts from which the next plan continues, so the command can be interrupted
// and repeated at any step:
//
//   - An Infra is created with its contracts staged, so it rents nothing.
//   - The release of an orphan has an outcome, and that of a user's deletion has none.
//   - A contract is requested only after its earlier guest has been adopted or released.
package recoverplan

import (
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Facts are what the installation, its account and its backup storage contain.
type Facts struct {
	// DID is the account. Offer is the UID of the installation's ComputeOffer for that account, or "".
	DID, Offer string
	Infras     []v1alpha1.Infra
	Contracts  []v1alpha1.ComputeContract
	// History lists the account's rentals, oldest first.
	History []recovery.Rental
	// Hosted lists the account's receipts in the state held.
	Hosted []recovery.Receipt
	// Backups are those in Location, which is the zero value for the default storage.
	Backups  []Backup
	Location v1alpha1.SecretReference
	// Answering contains the keys of the receipts whose guests answer with their host keys.
	Answering map[string]bool
	// LacksSecret contains the contracts whose Secret is neither in the installation nor in their backup.
	LacksSecret map[Ref]bool
	// SecretInBackup contains the contracts whose Secret is only in their backup.
	SecretInBackup map[Ref]bool
}

// Ref names a contract of an Infra.
type Ref struct{ Name, Contract string }

func (r Ref) String() string { return v1alpha1.BackupRepository(r.Name, r.Contract) }

// Backup describes the newest backup of a contract.
type Backup struct {
	Ref
	// Locked is true if no password opens the repository. The other fields are then empty.
	Locked bool
	// Failure says why no new guest can receive the backup. Time is zero if even the list is unreadable.
	Failure string
	Time    time.Time
	// Award is the at-uri of the award of the backup's guest.
	Award    string
	Manifest *v1alpha1.Infra
}

// Options are the user's instructions.
type Options struct {
	// Names selects Infras, or contracts as NAME/CONTRACT. Without names, the plan covers everything.
	Names []string
	// ReplaceUnreachable replaces the guests whose hosts are silent.
	ReplaceUnreachable bool
	// ReportLost ends the receipts of the guests that the lost machine hosted for other accounts.
	ReportLost bool
}

// Selects reports whether the plan covers a contract.
func (o *Options) Selects(r Ref) bool {
	return len(o.Names) == 0 || slices.Contains(o.Names, r.Name) || slices.Contains(o.Names, r.String())
}

// ofEarlierOffer reports whether one of the account's own receipts has a guest on the earlier machine.
func (f *Facts) ofEarlierOffer(r recovery.Receipt) bool {
	return r.Claimant != "" && r.Claimant != f.Offer && !market.IsFinal(r.State)
}

// onEarlierMachine reports whether the account has rented a guest from its own earlier offer.
func (f *Facts) onEarlierMachine(r recovery.Rental) bool {
	return r.Bidder == f.DID && f.ofEarlierOffer(r.Receipt)
}

// orphan reports whether a guest is rented, and has no ComputeContract.
func (f *Facts) orphan(r recovery.Rental) bool {
	return r.Live() && recovery.Manager(f.Contracts, r.Key) == nil
}

// gone reports whether a guest cannot be adopted.
func (f *Facts) gone(r recovery.Rental) bool {
	return f.onEarlierMachine(r) || market.IsFinal(r.Receipt.State)
}

// ToProbe returns the receipts for which Facts.Answering needs an entry.
func (f *Facts) ToProbe() (receipts []recovery.Receipt) {
	for _, r := range f.History {
		if f.orphan(r) && !f.gone(r) {
			receipts = append(receipts, r.Receipt)
		}
	}
	for _, r := range f.Hosted {
		if f.ofEarlierOffer(r) {
			receipts = append(receipts, r)
		}
	}
	return slices.DeleteFunc(receipts, func(r recovery.Receipt) bool { return r.Endpoint == "" })
}

// Replaceable reports whether Options.ReplaceUnreachable applies to the guest of a receipt from ToProbe if it does not answer.
func (f *Facts) Replaceable(r recovery.Receipt) bool {
	return !r.Stopped && slices.ContainsFunc(f.History, func(g recovery.Rental) bool { return g.Receipt.Key == r.Key && !f.gone(g) })
}

// infra returns the Infra that the installation has, or nil.
func (f *Facts) infra(name string) *v1alpha1.Infra {
	for i := range f.Infras {
		if f.Infras[i].Name == name {
			return &f.Infras[i]
		}
	}
	return nil
}

// manifest returns the newest manifest in the backups of an Infra's contracts, or nil.
func (f *Facts) manifest(name string) *v1alpha1.Infra {
	var newest Backup
	for _, b := range f.Backups {
		if b.Name == name && b.Manifest != nil && b.Manifest.Name == name && !b.Time.Before(newest.Time) {
			newest = b
		}
	}
	return newest.Manifest
}

// request returns the unfinished ComputeContract of a contract, or nil.
func (f *Facts) request(r Ref) *v1alpha1.ComputeContract {
	infra := f.infra(r.Name)
	for i := range f.Contracts {
		c := &f.Contracts[i]
		owner := v1alpha1.ControllerOf(c)
		if infra != nil && owner != nil && owner.UID == infra.UID && c.Labels[v1alpha1.LabelContract] == r.Contract && !c.Status.Phase.Finished() {
			return c
		}
	}
	return nil
}

// contractOf returns the contract that an Infra declares, or nil. The Infra may be nil.
func contractOf(infra *v1alpha1.Infra, name string) *v1alpha1.Contract {
	for i := 0; infra != nil && i < len(infra.Spec.Contracts); i++ {
		if infra.Spec.Contracts[i].Name == name {
			return &infra.Spec.Contracts[i]
		}
	}
	return nil
}

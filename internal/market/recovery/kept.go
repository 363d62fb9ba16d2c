package recovery

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Hosts reads the records of other accounts. An error never means that a record is absent.
type Hosts interface {
	// Read returns a record, or nil if the PDS proves that it does not exist.
	Read(ctx context.Context, did string, key atproto.Key) (*atproto.Record, error)
	// List returns the records of a collection by record key.
	List(ctx context.Context, did, collection string) (map[string]*atproto.Record, error)
}

// DiskState is the state of a disk according to its host's receipts.
type DiskState string

const (
	// DiskKept means that the disk can be undeleted.
	DiskKept DiskState = "Kept"
	// DiskEnding means that the guest was released, and that the host has not confirmed its end yet.
	DiskEnding DiskState = "Ending"
	// DiskUnknown means that the host's repository could not be read.
	DiskUnknown DiskState = "Unknown"
	// DiskInUse means that a guest has the disk.
	DiskInUse DiskState = "InUse"
	// DiskGone means that the disk was not kept, or that its retention period has passed.
	DiskGone DiskState = "Gone"
)

const (
	// unconfirmedFor is how long a disk stays in the list after its guest was released, if the host
	// has not confirmed the release.
	unconfirmedFor = 7 * 24 * time.Hour
	// maxReceiptReads limits how many of one host's receipts are read with individual requests. If
	// more receipts are needed, the host's whole collection is listed instead.
	maxReceiptReads = 20
	// maxConcurrentHosts limits how many hosts are read at once.
	maxConcurrentHosts = 8
)

// KeptDisk describes the disk of an ended guest.
type KeptDisk struct {
	// Award is the award of the last guest that used the disk.
	Award
	State DiskState `json:"state"`
	// Contract describes the guest as it was first requested. It has no name and no state.
	Contract v1alpha1.Contract `json:"contract"`
	// DiskCreatedAt is when the disk's first guest was requested.
	DiskCreatedAt time.Time `json:"diskCreatedAt"`
	EndedAt       time.Time `json:"endedAt,omitzero"`
	KeptUntil     time.Time `json:"keptUntil,omitzero"`
	// Tombstone is the zero value unless the server remembers the Infra of the award.
	Tombstone Tombstone `json:"tombstone,omitzero"`

	// awards are all awards for the disk, oldest first. origin is the rfp that created the disk.
	awards []Award
	origin *socialweb.MarketRfp
	// The receipt field is the final receipt for Award. hostKeys are the SSH host keys on the disk.
	receipt  v1alpha1.RecordReference
	hostKeys []string
}

// Tombstone names the Infra and the contract of an ended guest.
type Tombstone struct {
	Name     string `json:"name"`
	Contract string `json:"contract"`
	// DeletedAt is set if the guest ended because the whole Infra was deleted.
	DeletedAt time.Time `json:"deletedAt,omitzero"`
}

// KeptDisks lists the account's disks that are kept or may be kept, newest first. The argument
// contracts lists the workspace's ComputeContracts. If the argument award is not empty, the result
// contains only that award's disk, whatever the disk's state.
func (a Account) KeptDisks(ctx context.Context, hosts Hosts, contracts []v1alpha1.ComputeContract, award string, now time.Time) ([]KeptDisk, error) {
	disks, err := a.disks(ctx)
	if err != nil {
		return nil, err
	}
	disks = slices.DeleteFunc(disks, func(d KeptDisk) bool {
		if award != "" {
			return !slices.ContainsFunc(d.awards, func(a Award) bool { return a.Key == award })
		}
		return ptr.Deref(d.origin.KeepSeconds, 1) == 0 || d.user(contracts) != nil
	})
	var awards []Award
	for i := range disks {
		awards = append(awards, disks[i].awards...)
	}
	receipts := a.readReceipts(ctx, hosts, awards)
	for i := range disks {
		if d := &disks[i]; d.user(contracts) != nil {
			d.State, d.Award = DiskInUse, *d.user(contracts)
		} else {
			d.observe(a, receipts, now)
		}
	}
	disks = slices.DeleteFunc(disks, func(d KeptDisk) bool {
		stale := d.State != DiskKept && d.Released && now.Sub(d.ReleasedAt) > unconfirmedFor
		return award == "" && (d.State == DiskInUse || d.State == DiskGone || stale)
	})
	slices.SortStableFunc(disks, func(a, b KeptDisk) int { return b.EndedAt.Compare(a.EndedAt) })
	return disks, nil
}

// disks groups the account's awards by disk.
func (a Account) disks(ctx context.Context) ([]KeptDisk, error) {
	awards, err := a.awards(ctx)
	if err != nil {
		return nil, err
	}
	all, err := a.requests(ctx)
	if err != nil {
		return nil, err
	}
	disks, index := []KeptDisk{}, map[[2]string]int{}
	for _, award := range awards {
		origin := all.origin(award.Key)
		if award.Bidder == "" || all.byKey[origin] == nil {
			continue
		}
		i, found := index[[2]string{origin, award.Bidder}]
		if !found {
			i, index[[2]string{origin, award.Bidder}] = len(disks), len(disks)
			disks = append(disks, KeptDisk{DiskCreatedAt: award.CreatedAt, origin: all.byKey[origin], Contract: contractOf(all.byKey[origin])})
		}
		disks[i].Award, disks[i].awards = award, append(disks[i].awards, award)
	}
	return disks, nil
}

// contractOf returns the contract that the undelete command creates for a disk. With this contract,
// a guest that powers itself off is only stopped, and does not end.
func contractOf(rfp *socialweb.MarketRfp) v1alpha1.Contract {
	spec := specOf(rfp)
	return v1alpha1.Contract{
		BidderDIDs: spec.BidderDIDs, Image: spec.Image, Resources: spec.Resources, Ports: spec.Ports, KeepSeconds: spec.KeepSeconds,
		Architecture: spec.Architecture, Isolation: spec.Isolation,
		OnPowerOff: v1alpha1.PowerOffStop,
	}
}

// user finds a ComputeContract that currently uses the disk, and returns that
// ComputeContract's award. It returns nil if none of the ComputeContracts uses the disk.
func (d *KeptDisk) user(contracts []v1alpha1.ComputeContract) *Award {
	for i := range d.awards {
		if c := Manager(contracts, d.awards[i].Key); c != nil && c.Status.Attempt.ClosedAt == nil && !c.Spec.Release {
			return &d.awards[i]
		}
	}
	return nil
}

// observe derives the disk's state from its receipts. The newest conclusive receipt determines the
// state.
func (d *KeptDisk) observe(a Account, receipts map[string]*atproto.Record, now time.Time) {
	d.State, d.EndedAt = DiskGone, d.ReleasedAt
	var subject *v1alpha1.AwardSubject
	for _, award := range d.awards {
		subject = cmp.Or(award.Subject, subject) // An award without a subject inherits the previous subject, which names the disk.
		award.Subject = subject
		record, read := receipts[award.Key]
		if !read {
			d.State = DiskUnknown
			return
		}
		receipt, err := market.Decode[socialweb.MarketReceipt](lexicons.MarketReceipt, cmp.Or(record, &atproto.Record{}))
		if err != nil || receipt.Rfp.Uri != market.URI(a.DID, rfpKey(award.Key)) {
			continue
		}
		until := market.KeptUntil(receipt)
		switch {
		case !market.IsFinal(receipt.State) && award.Released:
			d.State, d.Award = DiskEnding, award
		case !market.IsFinal(receipt.State):
			d.State, d.Award = DiskInUse, award
			return
		case !until.IsZero():
			if until.After(d.KeptUntil) { // An undelete never shortens the period.
				d.KeptUntil = until
			}
			if d.State, d.Award = DiskGone, award; d.KeptUntil.After(now) {
				d.State = DiskKept
			}
			d.EndedAt, _ = time.Parse(time.RFC3339, ptr.Deref(receipt.EndsAt, ""))
			d.receipt = v1alpha1.RecordReference{URI: market.URI(award.Bidder, a.receiptKey(award.Key)), CID: record.CID}
			if len(d.hostKeys) == 0 {
				d.hostKeys = receipt.Disk.SshHostKeys
			}
		}
	}
}

// readReceipts returns the receipts of awards, as a map from award key to receipt. If a receipt
// does not exist, its value is nil. If a receipt could not be read, its key is missing from the
// map.
func (a Account) readReceipts(ctx context.Context, hosts Hosts, all []Award) map[string]*atproto.Record {
	byHost := map[string][]string{}
	for _, award := range all {
		byHost[award.Bidder] = append(byHost[award.Bidder], award.Key)
	}
	var mu sync.Mutex // guards receipts
	receipts := map[string]*atproto.Record{}
	var readers errgroup.Group
	readers.SetLimit(maxConcurrentHosts)
	for host, awards := range byHost {
		readers.Go(func() error {
			var listed map[string]*atproto.Record
			if len(awards) > maxReceiptReads {
				listed, _ = hosts.List(ctx, host, lexicons.MarketReceipt) // Receipts that are missing from the list are read individually.
			}
			for _, award := range slices.Backward(awards) {
				record := listed[a.receiptKey(award).RKey]
				if record == nil {
					var err error
					if record, err = hosts.Read(ctx, host, a.receiptKey(award)); err != nil {
						return nil // One unavailable host must not hide the disks of the others.
					}
				}
				mu.Lock()
				receipts[award] = record
				mu.Unlock()
			}
			return nil
		})
	}
	_ = readers.Wait() // The readers return no errors.
	return receipts
}

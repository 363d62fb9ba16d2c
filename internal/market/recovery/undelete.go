package recovery

import (
	"context"
	"fmt"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/authorizedkey"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// minUndeleteSeconds is the minimum for two timeouts of an undelete: the wait for the bid, and the
// wait for the guest.
const minUndeleteSeconds = 600

// KeptDisk returns the disk of an award, or an error that says why it cannot be undeleted.
func (a Account) KeptDisk(ctx context.Context, hosts Hosts, contracts []v1alpha1.ComputeContract, award string, now time.Time) (*KeptDisk, error) {
	const remedy = "run `kubectl infra undelete` to list the kept disks"
	if award == "" {
		return nil, apierrors.NewBadRequest("award is empty: " + remedy)
	}
	disks, err := a.KeptDisks(ctx, hosts, contracts, award, now)
	if err != nil {
		return nil, err
	}
	if len(disks) == 0 {
		return nil, Refuse("account %s has no award %.100q with an rfp and a bid: %s", a.DID, award, remedy)
	}
	switch d := &disks[0]; {
	case d.State == DiskKept && len(d.hostKeys) > 0:
		return d, nil
	case d.State == DiskUnknown:
		return nil, apierrors.NewServiceUnavailable(fmt.Sprintf("the receipt of award %q cannot be read from %s: try again when that account's PDS is available", award, d.Bidder))
	case d.State == DiskEnding:
		return nil, Refuse("host %s has not confirmed the end of the guest of award %q: try again when the host is running", d.Bidder, d.Key)
	case d.State == DiskInUse && Manager(contracts, d.Key) != nil:
		return nil, Refuse("the disk of award %q is in use by ComputeContract %q, whose guest has not ended: if an edit is replacing that guest, revert the edit to keep it", award, Manager(contracts, d.Key).Name)
	case d.State == DiskInUse:
		return nil, Refuse("the disk of award %q is in use by the guest of award %q: see `kubectl infra orphans`", award, d.Key)
	case d.State == DiskGone && !d.KeptUntil.IsZero():
		return nil, Refuse("the disk of award %q was kept only until %s: %s", award, d.KeptUntil.UTC().Format(time.RFC3339), remedy)
	}
	return nil, Refuse("host %s did not keep the disk of award %q: %s", disks[0].Bidder, award, remedy)
}

// Undeletion returns a new ComputeContract, including its status, that undeletes a disk. The
// parameter repo is the name of the AtprotoRepo, and the parameter existing lists the workspace's
// ComputeContracts.
//
// The status already contains an attempt. Otherwise a controller could claim the ComputeContract
// and treat it as a request for a new disk. As with an adoption, the ComputeContract contains no
// user data and no Secret.
func (a Account) Undeletion(repo string, disk *KeptDisk, object metav1.ObjectMeta, existing []v1alpha1.ComputeContract, now time.Time) (*v1alpha1.ComputeContract, error) {
	authority, err := freeAuthority(disk.Key, disk.origin, existing)
	if err != nil {
		return nil, err
	}
	// The new record key gets a higher attempt number than all earlier awards for the disk. The
	// ComputeContract that created the disk may later be restored from a backup. The award with the
	// higher number then shows that the restored ComputeContract is outdated.
	_, number := ParseKey(authorizedkey.Principal(disk.origin.AuthorizedKey))
	for _, award := range disk.awards {
		_, n := ParseKey(award.Key)
		number = max(number, n)
	}
	key := fmt.Sprintf("%s-%d-%s", authority, min(number, maxKeyNumber-1)+1, strconv.FormatInt(now.UnixMilli(), 36))
	started, ready := metav1.NewTime(now).Rfc3339Copy(), int32(max(disk.origin.ReadyWithinSeconds, minUndeleteSeconds))

	c := &v1alpha1.ComputeContract{ObjectMeta: object, Spec: specOf(disk.origin)}
	c.Spec.BidderDIDs, c.Spec.VMReadyTimeoutSec = []string{disk.Bidder}, &ready
	attempt := &v1alpha1.ContractAttempt{
		Number: 1, Repo: repo, DID: a.DID, Holder: a.Holder, StartedAt: started, ReadyWithinSeconds: ready,
		AuthorizedKey: disk.origin.AuthorizedKey, Subject: SubjectOf(c),
		Undelete: &v1alpha1.AttemptUndelete{Receipt: disk.receipt, SSHHostKeys: disk.hostKeys},
	}
	attempt.RFP.URI = market.URI(a.DID, rfpKey(key))
	if _, attempt.RFP.CID, err = market.Encode(RequestOf(c, attempt)); err != nil {
		return nil, err
	}
	c.Status = v1alpha1.ComputeContractStatus{Phase: v1alpha1.ComputeRequesting, RequestedAt: &started, AuthorityID: string(authority), Attempt: attempt}
	return c, nil
}

// CheckExecutor returns an error if only another installation may request guests for a deployment's record.
func (a Account) CheckExecutor(ctx context.Context, record string) error {
	if !NeedsClaim(&v1alpha1.AwardSubject{Record: record}, a.DID) {
		return nil
	}
	claim, _, err := a.readClaim(ctx)
	if err == nil && claim.Holder != "" && !a.Is(claim.Holder) {
		return Refuse("another installation runs this account's deployments: run the command there, or run `kubectl infra takeover` first")
	}
	return err
}

// HasDiskOf reports whether a ComputeContract runs a guest with the undeleted disk of an earlier
// award. The ComputeContract may be nil.
func HasDiskOf(c *v1alpha1.ComputeContract, award string) bool {
	if c == nil || !compute.Adopted(c) || !compute.HasGuest(c) {
		return false
	}
	creator, _ := ParseKey(award)
	return string(creator) == c.Status.AuthorityID && KeyOf(c.Status.Attempt) != award
}

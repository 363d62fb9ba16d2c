package recovery

import (
	"context"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ExternalHolder is the holder of the claim if other software runs the account's deployments.
const ExternalHolder = "external"

// The records that determine an account's executor.
var (
	// ClaimKey is the key of the executor claim.
	ClaimKey = atproto.Key{Collection: lexicons.MarketExecutor, RKey: "self"}
	// IndexKey is the key of the index record. The authors of the lexicons have their own software
	// for running deployments. That software lists its deployments in the index record.
	IndexKey = atproto.Key{Collection: lexicons.Infra, RKey: "self"}
)

// Account is one installation's view of an atproto account.
type Account struct {
	// Records reads and writes the account's repository.
	Records market.Own
	// DID identifies the account.
	DID string
	// Holder is the UID of the installation's AtprotoRepo.
	Holder string
	// Aliases are the UIDs of the workspace's other AtprotoRepos for the same account.
	Aliases []string
}

// Is reports whether the given holder refers to this installation.
func (a Account) Is(holder string) bool {
	return holder == a.Holder || slices.Contains(a.Aliases, holder)
}

// readClaim returns the claim and its CID. Both are zero if the record does not exist.
func (a Account) readClaim(ctx context.Context) (claim v1alpha1.ExecutorClaim, cid string, err error) {
	record, err := a.Records.Get(ctx, ClaimKey)
	if err != nil || record == nil {
		return claim, "", err
	}
	value, err := market.Decode[socialweb.MarketExecutor](ClaimKey.Collection, record)
	if err != nil {
		return v1alpha1.ExecutorClaim{Holder: ExternalHolder}, record.CID, nil //nolint:nilerr // Other software wrote the record.
	}
	return v1alpha1.ExecutorClaim{Holder: value.Holder, Generation: value.Generation, TakenOverAt: ptr.Deref(value.TakenOverAt, "")}, record.CID, nil
}

// writeClaim stores the given claim with its generation incremented. The write succeeds only if the
// existing record has the given CID.
func (a Account) writeClaim(ctx context.Context, claim v1alpha1.ExecutorClaim, cid string) error {
	value := &socialweb.MarketExecutor{Holder: claim.Holder, Generation: claim.Generation + 1}
	if claim.TakenOverAt != "" {
		value.TakenOverAt = &claim.TakenOverAt
	}
	_, err := market.Put(ctx, a.Records, a.DID, ClaimKey, value, cid)
	return err
}

// Executor returns the executor claim that is in effect. An index record means that other software
// runs the account's deployments. That software counts as the executor unless an installation has
// explicitly taken over the account.
func (a Account) Executor(ctx context.Context) (v1alpha1.ExecutorClaim, error) {
	claim, _, err := a.readClaim(ctx)
	if err != nil {
		return claim, err
	}
	return a.withIndex(ctx, claim)
}

func (a Account) withIndex(ctx context.Context, claim v1alpha1.ExecutorClaim) (v1alpha1.ExecutorClaim, error) {
	if claim.TakenOverAt != "" {
		return claim, nil
	}
	index, err := a.Records.Get(ctx, IndexKey)
	if index != nil && index.Value["index"] != nil {
		claim.Holder = ExternalHolder
	}
	return claim, err
}

// indexListsJob reports whether other software lists the record of an EphemeralInfra as one that it runs.
func (a Account) indexListsJob(ctx context.Context, uri string) (bool, error) {
	did, key := market.SplitURI(uri)
	if did != a.DID || key.Collection != lexicons.EphemeralInfra {
		return false, nil
	}
	record, err := a.Records.Get(ctx, IndexKey)
	if err != nil || record == nil {
		return false, err
	}
	index, _ := record.Value["index"].(map[string]any)
	live, _ := index["live"].([]any)
	return slices.ContainsFunc(live, func(item any) bool {
		entry, _ := item.(map[string]any)
		return entry["collection"] == key.Collection && entry["rkey"] == key.RKey
	}), nil
}

// claim returns the account's executor claim. If the account has no executor, the method writes a
// new claim. If another installation already runs guests, the new claim names that installation as
// the executor.
func (a Account) claim(ctx context.Context, checkIndex bool) (v1alpha1.ExecutorClaim, error) {
	claim, cid, err := a.readClaim(ctx)
	if err == nil && (checkIndex || claim.Holder == "") {
		claim, err = a.withIndex(ctx, claim)
	}
	if err != nil || claim.Holder != "" {
		return claim, err
	}
	awards, err := a.awards(ctx)
	if err != nil {
		return claim, err
	}
	claim.Holder = a.incumbent(awards)
	if err = a.writeClaim(ctx, claim, cid); apierrors.IsConflict(err) {
		claim, _, err = a.readClaim(ctx)
		return claim, err
	}
	claim.Generation++
	return claim, err
}

// incumbent returns the installation that already runs guests for the account. It considers only
// live awards that need an executor claim. It returns this installation if there is no such award,
// or if this installation holds one of them.
func (a Account) incumbent(awards []Award) string {
	holder := a.Holder
	for _, award := range awards {
		if !award.Live() || award.Subject != nil && !NeedsClaim(award.Subject, a.DID) {
			continue
		}
		if a.Is(award.Holder) {
			return a.Holder
		}
		holder = award.Holder
	}
	return holder
}

// NeedsClaim reports whether an installation must be the account's executor to request a guest for
// the given subject. Private deployments and followed repositories need no executor claim.
func NeedsClaim(subject *v1alpha1.AwardSubject, did string) bool {
	return subject != nil && strings.HasPrefix(subject.Record, "at://"+did+"/")
}

// TakeOver makes this installation the executor, and makes it responsible for the heartbeats of
// all guests that exist now.
func (a Account) TakeOver(ctx context.Context, now time.Time) error {
	claim, cid, err := a.readClaim(ctx)
	if err != nil {
		return err
	}
	awards, err := a.awards(ctx)
	if err != nil {
		return err
	}
	for _, award := range awards {
		if award.Live() && award.CreatedAt.After(now) { // The previous executor's clock was ahead.
			now = award.CreatedAt
		}
	}
	claim.Holder, claim.TakenOverAt = a.Holder, now.UTC().Format(time.RFC3339)
	return a.writeClaim(ctx, claim, cid)
}

// Resign gives up the claim if this AtprotoRepo holds it.
func (a Account) Resign(ctx context.Context) error {
	claim, cid, err := a.readClaim(ctx)
	if err != nil || claim.Holder != a.Holder {
		return err
	}
	return a.writeClaim(ctx, v1alpha1.ExecutorClaim{Generation: claim.Generation}, cid)
}

// Reverted reports whether the current claim is older than a claim that was seen earlier. This
// happens when the repository is restored from a backup.
func Reverted(current, seen v1alpha1.ExecutorClaim) bool {
	return current.Generation < seen.Generation && current.TakenOverAt <= seen.TakenOverAt
}

// Reassert restores this installation's executor claim after a rollback of the repository. It does
// nothing if another installation has taken over the account in the meantime. Writing the claim
// also creates a commit, so the repository's revision increases again.
func (a Account) Reassert(ctx context.Context, seen v1alpha1.ExecutorClaim) error {
	current, cid, err := a.readClaim(ctx)
	if err != nil || current != seen && !Reverted(current, seen) {
		return err
	}
	return a.writeClaim(ctx, seen, cid)
}

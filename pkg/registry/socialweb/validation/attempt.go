package validation

import (
	"github.com/bluesky-social/indigo/atproto/syntax"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// validateAttempt checks status.attempt, which is the requester's state. The decisions in an
// attempt are immutable, because they are already published in records.
func validateAttempt(a, old *v1alpha1.ContractAttempt, path *field.Path) field.ErrorList {
	if a == nil {
		if old != nil {
			return field.ErrorList{field.Required(path, "the records of attempt "+displayValue(old.Number)+" exist: keep this field")}
		}
		return nil
	}
	errs := validateSubdomain(a.Repo, path.Child("repo"))
	errs = append(errs, validateDID(a.DID, path.Child("did"))...)
	if _, err := syntax.ParseRecordKey(a.Holder); err != nil || len(a.Holder) > MaxHolder {
		errs = append(errs, field.Invalid(path.Child("holder"), printable.Value(a.Holder), "not a record key"))
	}
	errs = append(errs, validateLength(a.AuthorizedKey, MaxHostKey, path.Child("authorizedKey"))...)
	errs = append(errs, validateRecordReference(a.RFP, lexicons.MarketRFP, path.Child("rfp"))...)
	if a.Bid != nil {
		errs = append(errs, validateRecordReference(*a.Bid, lexicons.MarketBid, path.Child("bid"))...)
	}
	errs = append(errs, validateLength(a.ClosedReason, MaxMessage, path.Child("closedReason"))...)
	errs = append(errs, validateLength(a.ClosedBecause, MaxMessage, path.Child("closedBecause"))...)
	errs = append(errs, validateDIDs(a.FailedBidders, nil, path.Child("failedBidders"))...)
	if a.Outcome != "" {
		errs = append(errs, validateEnum(a.Outcome, []v1alpha1.ComputeContractPhase{v1alpha1.ComputeReleased, v1alpha1.ComputeFailed}, path.Child("outcome"))...)
	}
	if a.Power != nil {
		errs = append(errs, ValidatePower(*a.Power, path.Child("power"))...)
	}
	if a.StopOutcome != "" {
		errs = append(errs, validateEnum(a.StopOutcome, []v1alpha1.StopOutcome{v1alpha1.StopBackedUp, v1alpha1.StopNotBackedUp}, path.Child("stopOutcome"))...)
	}
	if start := a.BackupStart; start != nil {
		errs = append(errs, validateLength(start.Request, v1alpha1.MaxBackupTokenBytes, path.Child("backupStart", "request"))...)
	}
	if u := a.Undelete; u != nil {
		errs = append(errs, validateRecordReference(u.Receipt, lexicons.MarketReceipt, path.Child("undelete", "receipt"))...)
		errs = append(errs, validateHostKeys(u.SSHHostKeys, path.Child("undelete", "sshHostKeys"))...)
	}
	errs = append(errs, validateLength(a.KeysDigest, MaxMessage, path.Child("keysDigest"))...)
	errs = append(errs, validateLength(a.PeersDigest, MaxMessage, path.Child("peersDigest"))...)
	if len(a.Bids) > MaxDIDs {
		errs = append(errs, field.TooMany(path.Child("bids"), len(a.Bids), MaxDIDs))
	}
	return append(errs, validateDecided(a, old, path)...)
}

// validateDecided rejects a change to an attempt's published decisions, and requires attempts to be
// numbered consecutively.
func validateDecided(a, old *v1alpha1.ContractAttempt, path *field.Path) field.ErrorList {
	const remedy = "cannot change after it is published in a record: close the attempt and start a new one"
	switch {
	case old == nil || a.Number != old.Number:
		was := int32(0)
		if old != nil {
			was = old.Number
		}
		if a.Number != was+1 || old != nil && old.ClosedAt == nil {
			return field.ErrorList{field.Invalid(path.Child("number"), a.Number, "must increase by one, and only after the previous attempt is closed: read the contract again")}
		}
		return nil
	case a.RFP != old.RFP:
		return field.ErrorList{field.Invalid(path.Child("rfp"), printable.Value(a.RFP.URI), remedy)}
	case old.Bid != nil && (a.Bid == nil || *a.Bid != *old.Bid):
		return field.ErrorList{field.Invalid(path.Child("bid"), printable.Value(displayValue(a.Bid)), remedy)}
	case old.ClosedAt != nil && !a.ClosedAt.Equal(old.ClosedAt):
		return field.ErrorList{field.Invalid(path.Child("closedAt"), displayValue(a.ClosedAt), remedy)}
	}
	return nil
}

func validateRecordReference(r v1alpha1.RecordReference, collection string, path *field.Path) field.ErrorList {
	return append(validateRecordURI(r.URI, collection, path.Child("uri")), validateCID(r.CID, path.Child("cid"))...)
}

// validateEndpoints checks the endpoints of a guest.
func validateEndpoints(endpoints []v1alpha1.ContractEndpoint, path *field.Path) field.ErrorList {
	if len(endpoints) > MaxEndpoints {
		return field.ErrorList{field.TooMany(path, len(endpoints), MaxEndpoints)}
	}
	var errs field.ErrorList
	for i, e := range endpoints {
		at := path.Index(i)
		errs = append(errs, validateLabel(e.Name, at.Child("name"))...)
		if e.Address == "" {
			errs = append(errs, field.Required(at.Child("address"), "specify a host name or an IP address"))
		}
		errs = append(errs, validateLength(e.Address, MaxAddress, at.Child("address"))...)
		errs = append(errs, validatePort(e.Port, at.Child("port"))...)
	}
	return errs
}

// validateHostKeys checks the host keys of a guest.
func validateHostKeys(keys []string, path *field.Path) field.ErrorList {
	if len(keys) > MaxHostKeys {
		return field.ErrorList{field.TooMany(path, len(keys), MaxHostKeys)}
	}
	var errs field.ErrorList
	for i, key := range keys {
		errs = append(errs, validateLength(key, MaxHostKey, path.Index(i))...)
		errs = append(errs, validateSSHKey(key, path.Index(i))...)
	}
	return errs
}

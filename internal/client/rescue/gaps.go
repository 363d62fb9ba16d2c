package rescue

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// minStaleAge keeps a short outage from failing a rehearsal.
const minStaleAge = 24 * time.Hour

// gapReasons are the reasons of BackedUp with which the newest backup does not bring all of a guest's data back.
var gapReasons = []string{v1alpha1.ReasonPathMissing, v1alpha1.ReasonLinkOutsidePaths, v1alpha1.ReasonSuperseded, fault.ReasonBackupUnreadable}

// gap says which declared data would not return although the contract's backup has passed its verification, or returns "".
func (p *Plan) gap(item *recoverplan.Item, now time.Time) string {
	report := p.report(item.Ref)
	if lacking := describeLacking(report); lacking != "" {
		return "its backup lacks " + lacking + "; correct data.paths or the guest's files, and take a new backup"
	}
	guest := item.Request
	if !item.HasData() || !ownsData(guest) || p.rescue.From != "" {
		return ""
	}
	failure := compute.DataFailure(guest.Status.Conditions, v1alpha1.ConditionBackedUp)
	if failure != nil && slices.Contains(gapReasons, failure.Reason) {
		return failure.Message
	}
	taken := item.Backup.Time
	if report != nil {
		taken = report.Backup.Time.Time
	}
	staleAge := max(2*guest.Spec.Data.Every(), minStaleAge)
	if compute.Stopped(guest) || now.Sub(taken) <= staleAge {
		return ""
	}
	return fmt.Sprintf("its backup is from %s, and lacks all that the guest has written since; run: kubectl infra backup %s", ago(now, taken), Name(item))
}

// ownsData is like compute.OwnsData, but accepts nil.
func ownsData(c *v1alpha1.ComputeContract) bool { return c != nil && compute.OwnsData(c) }

// describeLacking names the declared data that a backup does not contain, or returns "". The report may be nil.
func describeLacking(report *recovery.BackupReport) string {
	if report == nil {
		return ""
	}
	lacking := slices.Clone(report.MissingPaths)
	for _, link := range report.OutsideLinks {
		lacking = append(lacking, "the data behind the link "+link)
	}
	return strings.Join(lacking, ", ")
}

// warnOfGaps names the data that a recovery does not bring back. An incomplete backup is still better than none.
func (p *Plan) warnOfGaps() {
	for i := range p.Items {
		item := &p.Items[i]
		if lacking := describeLacking(p.report(item.Ref)); lacking != "" && item.State.NewGuest() {
			p.warnf("the backup of %s lacks %s", Name(item), lacking)
		}
	}
}

// warnOfRisks names what a rehearsal finds on this machine only. The user may have a copy, so it does not fail.
func (p *Plan) warnOfRisks(offer *Offer) {
	if p.rescue.Location.Name != "" || !p.Has(recoverplan.InPlace) {
		return
	}
	if offer != nil && offer.Annotations[guestdata.AnnotationBackupsOnSameDisk] == "true" {
		p.warnf("the backups are on this machine's own disk, and would be lost with it. " +
			"Copy their directory regularly, or store them elsewhere: sudo infra-apiserver standalone setup --backups URL")
	}
	if p.lacksCurrentKey {
		p.warnf("you have not supplied this installation's current key, which new guests use. Save the output of: kubectl infra recovery-key export")
	}
}

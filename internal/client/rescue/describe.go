package rescue

import (
	"fmt"
	"path"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Name returns the name that `kubectl infra list` shows for a contract.
func Name(item *recoverplan.Item) string {
	if item.Alone {
		return item.Name
	}
	return item.String()
}

// Describe says what happens to a contract. The argument host names the host of its last guest.
func (p *Plan) Describe(item *recoverplan.Item, host string) string {
	name, start := Name(item), p.describeStart(item)
	loss := ", and later writes are lost"
	if item.Stopped() {
		loss = ", and stays stopped"
	}
	switch item.State {
	case recoverplan.InPlace:
		return "already belongs to this installation"
	case recoverplan.Adopted:
		return fmt.Sprintf("still exists at %s, and is adopted", host)
	case recoverplan.MachineLost:
		return "ran on your earlier machine; " + start + loss
	case recoverplan.HostEnded:
		return fmt.Sprintf("has ended at %s; %s", host, start+loss)
	case recoverplan.Replaced:
		return fmt.Sprintf("does not answer at %s, and is released; %s", host, start+loss)
	case recoverplan.Revived:
		return "had ended; " + start
	case recoverplan.Deleted:
		return "is left out, because you had deleted or staged it; see kubectl infra undelete for its disk, or bring its backup back: kubectl infra recover " + name
	case recoverplan.Finished:
		return "is left out, because it had ended; to run it again: kubectl infra recover " + name
	case recoverplan.OtherAccount:
		return "is left out, because another account had rented it; to get a copy: kubectl infra recover " + name
	case recoverplan.Silent:
		return fmt.Sprintf("does not answer at %s, and is left alone; try again later, or add --replace-unreachable", host)
	case recoverplan.Ambiguous:
		return "has a guest that may lack its data, and is left alone; adopt or release that guest: kubectl infra orphans"
	case recoverplan.NoBackup:
		return fmt.Sprintf("has no backup in this storage, and gets no guest; add --secret NAME for another storage, "+
			"adopt its orphan if it has one, or run: kubectl infra request %s %s", item.Name, item.Contract)
	case recoverplan.NoManifest:
		return fmt.Sprintf("has backups, but no manifest declares it; run: kubectl infra create NAME --data PATH --from %s@latest", item.Ref)
	case recoverplan.NoSecret:
		return fmt.Sprintf("gets no guest, because no backup has its Secret %s; create it, and run this command again", item.Secret().Name)
	case recoverplan.Unusable:
		return "gets no guest: " + item.Backup.Failure
	case recoverplan.OtherStorage:
		return "has its backups in another storage; run: " + command(item, item.Location)
	case recoverplan.NewerData:
		return fmt.Sprintf("runs with older data from another storage, although this one has a backup of %s; to get that instead, run kubectl infra delete %s, and then %s",
			localTime(item.Backup.Time), item.Name, command(item, p.rescue.Location))
	case recoverplan.Locked:
	}
	return "has backups that no key opens; add their key to --key, or name the Secret with their password in --secret"
}

// describeStart says with which data a new guest starts.
func (p *Plan) describeStart(item *recoverplan.Item) string {
	switch report := p.report(item.Ref); {
	case report != nil:
		return fmt.Sprintf("a new guest gets backup %.8s of %s%s", report.Backup.ID, localTime(report.Backup.Time.Time), describeSkipped(report))
	case item.Backup != nil && p.rescue.From != "":
		return "a new guest gets backup " + p.rescue.From
	case item.Backup != nil:
		return "a new guest gets the backup of " + localTime(item.Backup.Time)
	case item.Manifest != nil:
		return "a new guest starts without data"
	}
	return "a new guest starts from the record, without private fields or data"
}

func describeSkipped(report *recovery.BackupReport) string {
	if report.Skipped == nil {
		return ""
	}
	return fmt.Sprintf(" (the newer backup %.8s is inconsistent, and --from selects it)", report.Skipped.ID)
}

func localTime(t time.Time) string {
	return t.Local().Format("2006-01-02 15:04 MST") //nolint:gosmopolitan // the user reads it
}

// describeIncomplete says what a contract lacks although it has its guest.
func (p *Plan) describeIncomplete(item *recoverplan.Item) string {
	switch {
	case !p.facts.LacksSecret[item.Ref]:
		return "its guest runs, but without backups, Secret, labels and routes, because this storage has no manifest for it; " +
			"run this command for the storage that has its backups (--secret NAME), or apply your manifest"
	case item.Elsewhere:
		return fmt.Sprintf("its guest runs, but its Secret %s is in another storage; run: %s", item.Secret().Name, command(item, item.Location))
	}
	return fmt.Sprintf("its guest runs and keeps its files, but no readable backup has its Secret %s; create it again", item.Secret().Name)
}

// command returns the command that recovers a contract from a location.
func command(item *recoverplan.Item, location v1alpha1.SecretReference) string {
	if location.Name == "" {
		return "kubectl infra recover " + Name(item)
	}
	return fmt.Sprintf("kubectl infra recover %s --secret %s", Name(item), path.Join(location.Namespace, location.Name))
}

func ago(now, at time.Time) string { return duration.HumanDuration(max(now.Sub(at), 0)) + " ago" }

// Notes returns the sentences that follow the list of contracts. The function hostOf names the host of a guest.
func (p *Plan) Notes(now time.Time, hostOf func(recovery.Rental) string) (notes []string) {
	cause := "has no backup in this storage (if a Secret describes another one, also run this command with --secret NAME)"
	if slices.ContainsFunc(p.facts.Backups, func(b recoverplan.Backup) bool { return b.Time.IsZero() }) {
		cause = "may belong to the backups above that cannot be opened"
	}
	for _, step := range p.Steps {
		wasPublic := func(item recoverplan.Item) bool { return item.Name == step.Name && item.Manifest.Spec.Record != nil }
		if step.Action == recoverplan.CreateInfra && slices.ContainsFunc(p.Items, wasPublic) {
			notes = append(notes, step.Name+" returns as a private Infra, because this installation finds no record of it. To publish it again, set spec.private to false.")
		}
	}
	for _, r := range p.Lost {
		notes = append(notes, fmt.Sprintf("A guest that you requested %s is gone and %s. Its award %s will be released.", ago(now, r.CreatedAt), cause, printable.Quote(r.Key)))
	}
	for _, r := range p.Orphans {
		notes = append(notes, fmt.Sprintf("The guest of award %s at %s %s. It stays an orphan: see kubectl infra orphans", printable.Quote(r.Key), hostOf(r), cause))
	}
	if n := len(p.Tenants); n > 0 && p.rescue.ReportLost {
		notes = append(notes, fmt.Sprintf("Guests that your earlier machine hosted for others: %d. Their tenants are told that they are lost.", n))
	} else if n > 0 {
		notes = append(notes, fmt.Sprintf("Guests that your earlier machine hosted for others: %d. If their disks are lost for good, add --report-lost.", n))
	}
	if note := p.keyNote(); note != "" {
		notes = append(notes, note)
	}
	return notes
}

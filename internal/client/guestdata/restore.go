package guestdata

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// latest stands for the newest backup where a command accepts an ID.
const latest = "latest"

// BackupRef is a backup that the user has named.
type BackupRef struct {
	v1alpha1.BackupSource
	// Source is the contract that has the backup. For a deleted Infra, its Deployment is the manifest
	// that was stored with the backups, or nil.
	Source client.DeclaredGuest
	// Backup is the backup's entry in the list. Its ID is empty if no list has the backup.
	Backup v1alpha1.Backup
}

// Value returns the value of data.from for the backup.
func (r *BackupRef) Value() string {
	if r.None {
		return v1alpha1.FromNone
	}
	return strings.TrimPrefix(r.Repository+"@"+r.ID, "@")
}

// ParseBackupRef parses [NAME[/CONTRACT]@]ID or "none" without calling the API. NAME without a
// contract refers to a guest from LastingDeployment.
func ParseBackupRef(text string) (*BackupRef, error) {
	value := strings.ToLower(text)
	if name, id, ok := strings.Cut(value, "@"); ok && !strings.Contains(name, "/") {
		value = name + "/" + client.GuestContract + "@" + id
	}
	source, err := v1alpha1.ParseFrom(value)
	if err != nil || value == "" {
		return nil, fmt.Errorf("invalid backup %q: use an ID of 8 to 64 hexadecimal digits from `kubectl infra backups`, latest, NAME[/CONTRACT]@ID, or none", text)
	}
	return &BackupRef{BackupSource: source}, nil
}

// IsLatest reports whether a text names the newest backup of a contract.
func IsLatest(text string) bool { return text == latest || strings.HasSuffix(text, "@"+latest) }

// FindBackup is like ParseBackupRef, but also accepts the ID "latest", and checks the ID against the
// backups of the source. An ID without a source belongs to the contract "own", whose Deployment may be nil.
func FindBackup(ctx context.Context, c *client.Client, own client.DeclaredGuest, text string, o *client.DataOptions) (*BackupRef, error) {
	parsed := text
	if IsLatest(text) {
		parsed = strings.TrimSuffix(text, latest) + strings.Repeat("0", view.ShortIDLength)
	}
	r, err := ParseBackupRef(parsed)
	if err != nil || r.None {
		return r, err
	}
	r.Source = own
	if r.Repository != "" {
		if r.Source, err = backupSource(ctx, c, r, strings.Contains(text, "/")); err != nil {
			return nil, err
		}
	}
	listed, complete, unread := sourceBackups(ctx, o.Contracts, r, strings.Contains(text, "/"))
	matches := slices.DeleteFunc(slices.Clone(listed), func(b v1alpha1.Backup) bool { return !strings.HasPrefix(b.ID, r.ID) })
	switch {
	case IsLatest(text) && unread != nil:
		return nil, fmt.Errorf("cannot resolve %q: %w", text, unread)
	case IsLatest(text) && len(listed) == 0:
		return nil, r.unknownLatest(text)
	case IsLatest(text):
		r.Backup, r.ID = listed[0], view.ShortID(listed[0].ID)
	case len(matches) == 1:
		r.Backup = matches[0]
	case len(matches) > 1:
		return nil, fmt.Errorf("%d backups start with %s: specify more digits from kubectl infra backups %s -o wide", len(matches), r.ID, r.sourceName())
	case complete && len(listed) > 0:
		return nil, fmt.Errorf("%s has no backup %s, so nothing was changed: see kubectl infra backups %[1]s", r.sourceName(), r.ID)
	default:
		o.Warn("no list has the backup " + r.Value() + ", so only the controller can check that it exists")
	}
	if r.Backup.Inconsistent {
		o.Warn("the backup " + view.ShortID(r.ID) + " is inconsistent, because files changed while it was taken")
	}
	return r, nil
}

func (r *BackupRef) sourceName() string {
	if r.Repository == "" {
		return r.Source.Repository()
	}
	return r.Repository
}

// sourceBackups returns the backups of a reference's source, and reports whether those are all. It reads
// the storage unless a running guest lists them. For a deleted Infra, it also completes the reference.
func sourceBackups(ctx context.Context, c *client.Client, r *BackupRef, hasContract bool) (listed []v1alpha1.Backup, complete bool, err error) {
	var repo BackupRepository
	switch name, contract, _ := strings.Cut(r.Repository, "/"); {
	case r.Source.Deployment != nil:
		p, err := c.Pair(ctx, r.Source)
		if err != nil {
			return nil, false, err
		}
		if listed = p.Backups(); p.Running() && len(listed) > 0 && len(listed) < v1alpha1.MaxListedBackups {
			return listed, true, nil
		}
		repo = RepositoryOf(r.Source)
	case name == "":
		return nil, false, nil
	default:
		if !hasContract {
			contract = ""
		}
		if repo, err = FindRepository(ctx, c, recovery.BackupQuery{Name: name, Contract: contract}); err != nil {
			return nil, false, err
		}
		r.Repository = repo.String()
	}
	answer, err := c.Recovery().QueryBackups(ctx, repo.BackupQuery)
	switch {
	case client.IsRefused(err) && len(listed) > 0: // The user may read only the status.
		return listed, false, nil
	case err != nil:
		return listed, false, err
	case r.Source.Deployment == nil && answer.Manifest != nil:
		r.Source = client.DeclaredGuest{Deployment: view.AsDeployment(answer.Manifest), Contract: repo.Contract}
	}
	return answer.Backups, len(answer.Backups) < recovery.MaxAnsweredBackups, nil
}

// unknownLatest returns the error for the ID "latest" if the source has no backup.
func (r *BackupRef) unknownLatest(text string) error {
	name, _, _ := strings.Cut(r.Repository, "/")
	switch {
	case r.Source.Deployment != nil:
		return fmt.Errorf("no backup is known for %q: take one with kubectl infra backup %s, or specify an ID", text, r.Source.Args())
	case name == "":
		return fmt.Errorf("%q names no guest: use NAME[/CONTRACT]@latest", text)
	}
	return fmt.Errorf("cannot resolve %q, because infra %s does not exist and has left no backups: check the name with kubectl infra backups", text, name)
}

// backupSource returns the contract whose repository a reference names. If the user has omitted the
// contract, backupSource corrects the reference to the only contract of the Infra.
func backupSource(ctx context.Context, c *client.Client, r *BackupRef, hasContract bool) (client.DeclaredGuest, error) {
	name, contract, _ := strings.Cut(r.Repository, "/")
	d, err := c.Deployment(ctx, client.Target{Kind: client.Infras, Name: name})
	if client.IsAbsent(err) { // The backups of a deleted Infra still exist.
		return client.DeclaredGuest{}, nil
	}
	if err == nil && !hasContract {
		contract, err = d.OnlyContract()
		r.Repository = name + "/" + contract
	}
	return client.DeclaredGuest{Deployment: d, Contract: contract}, err
}

// Restore replaces a contract's guest with a guest that has the data of a backup. See FindBackup
// for the forms of "from".
func Restore(ctx context.Context, c *client.Client, g client.DeclaredGuest, from string, o *client.DataOptions) (*client.DataResult, error) {
	p, err := o.Contracts.DeclaredPair(ctx, g)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(p.RequireData(), requireReplace(p)); err != nil {
		return nil, err
	}
	r, err := FindBackup(ctx, c, g, from, o)
	if err != nil {
		return nil, err
	}
	if err := checkStopFirst(p, o); err != nil {
		return nil, err
	}
	edited := p.Spec.DeepCopy()
	started := restores(p, r)
	if !started {
		edited.Data.From = r.Value()
		edited.Data.RestoreToken = rand.Text()
	}
	if !started && p.Running() && compute.Claimed(p.Current) {
		if err := o.Contracts.CheckAccount(ctx, p.Current); err != nil {
			return nil, err
		}
		if err := checkOwnDisk(ctx, c, edited, r.Backup.Size, o); err != nil {
			return nil, err
		}
		if err := confirmRestore(ctx, p, r, o); err != nil {
			return nil, err
		}
	}
	result, err := c.EditContract(ctx, g, edited, o)
	if err != nil {
		return nil, err
	}
	err = awaitReplacement(ctx, c, p, result, o, untilRestored(edited.Data))
	if errors.Is(err, errNoSuchBackup) && result.Changed { // The value would block the contract's next guest.
		quiet := &client.DataOptions{FieldManager: o.FieldManager}
		if _, failed := c.EditContract(ctx, client.DeclaredGuest{Deployment: result.Deployment, Contract: g.Contract}, p.Spec, quiet); failed != nil {
			return nil, fmt.Errorf("%w; remove data.from from the contract, because it could not be reverted: %w", err, failed)
		}
		return nil, fmt.Errorf("%w; the contract was reverted", err)
	}
	return result, err
}

func confirmRestore(ctx context.Context, p *client.GuestPair, r *BackupRef, o *client.DataOptions) error {
	if p.Spec.PowerState == v1alpha1.PowerStopped && compute.StopBackup(p.Current) == "" {
		return fmt.Errorf("nothing was changed, because no backup has the last changes of the stopped guest: run `kubectl infra start %s` first", p.Args())
	}
	if c := compute.DataProblem(p.Current); c != nil && c.Reason == v1alpha1.ReasonRepositoryMissing {
		return fmt.Errorf("the storage has no backups of %s, so nothing was changed: correct the location, "+
			"or start over with the guest's present data by running kubectl infra backup %s --claim", p, p.Args())
	}
	data := "has the data of backup " + r.Value()
	if r.None {
		data = "starts empty"
	}
	return confirmReplacement(ctx, o, p, "This replaces the guest of %s with a guest that %s. The old guest first attempts a final backup of %s. "+
		"Its other files are not kept.%s", p, data, paths(p), unchecked(p))
}

// restores reports whether an earlier command has started the restore of a backup, which is not complete.
func restores(p *client.GuestPair, r *BackupRef) bool {
	data := p.Spec.Data
	source, _ := v1alpha1.ParseFrom(data.From) // The server has validated the value.
	sameBackup := source.ID != "" && source.Repository == r.Repository && strings.HasPrefix(r.Backup.ID, source.ID)
	if data.From != r.Value() && !sameBackup {
		return false
	}
	if p.Current == nil || compute.Departing(p.Current) {
		return false
	}
	spent := p.Next == nil && p.Remembered().AppliedFrom == data.RestoreKey()
	return !spent && !hasApplied(p.Current, data)
}

// hasApplied reports whether the restore that data requests precedes a guest, which may be nil.
func hasApplied(cc *v1alpha1.ComputeContract, data *v1alpha1.ContractData) bool {
	return slices.Contains(compute.Data(cc).AppliedFrom, data.RestoreKey()) && compute.Data(cc).PendingFrom != data.From
}

// untilRestored waits for a restore, for which the contract has received the given data.
func untilRestored(data *v1alpha1.ContractData) client.Check {
	return whileSpec(func(ctx context.Context, e *client.Entry) (client.Progress, error) {
		if e.Status.Cause == v1alpha1.ReasonBackupNotFound {
			return client.Progress{}, fmt.Errorf("%w: %s", errNoSuchBackup, printable.Line(e.Status.Message))
		}
		if !e.TookOver() || e.Remembered().Previous != nil {
			return e.Until(false), nil
		}
		return client.UntilServing(ctx, e)
	}, func(c *v1alpha1.Contract) bool { return c.Data.RestoreKey() == data.RestoreKey() })
}

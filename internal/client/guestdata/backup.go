package guestdata

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// BackupList describes the backups of a contract.
type BackupList struct {
	// Repository is the path of the restic repository, relative to the backup location.
	Repository string `json:"repository"`
	// Items contains the backups that the status lists, newest first. The repository can have more.
	Items []v1alpha1.Backup `json:"items"`
	// Problem explains why backups fail or why the list may be outdated. It is empty otherwise.
	Problem string `json:"problem,omitempty"`
}

// Backups lists the backups of a contract. The client must serve the ComputeContracts.
func Backups(ctx context.Context, c *client.Client, g client.DeclaredGuest) (*BackupList, error) {
	p, err := c.DeclaredPair(ctx, g)
	if err != nil {
		return nil, err
	}
	list := &BackupList{Repository: g.Repository(), Items: append([]v1alpha1.Backup{}, p.Backups()...)}
	if len(list.Items) == 0 {
		if err := g.RequireData(); err != nil {
			return nil, err
		}
	}
	list.Problem = g.Remembered().FinalBackupFailure
	if !p.Running() {
		list.Problem = cmp.Or(list.Problem, "the contract has no guest, so the list shows only the backups that the deployment's status remembers")
	} else if c := compute.DataProblem(p.Current); c != nil {
		list.Problem = c.Message
	}
	return list, nil
}

// BackupAccess is what restic requires to read backups in the installation's backup directory.
type BackupAccess struct {
	// Repository is the path of the repository, relative to the workspace's backup directory.
	Repository string `json:"repository"`
	// Passwords contains the default password, followed by one password for each imported recovery key.
	Passwords []string `json:"passwords"`
}

// Backup asks for a manual backup. If claim is true, the guest first becomes the owner of the
// contract's repository. Backup returns nil if it does not wait. Its error can be a [*FlawError].
func Backup(ctx context.Context, c *client.Client, g client.DeclaredGuest, claim bool, o *client.DataOptions) (*v1alpha1.Backup, error) {
	p, err := o.Contracts.DeclaredPair(ctx, g)
	if err != nil {
		return nil, err
	}
	if p.Current != nil && compute.AwaitsFinalBackup(p.Current) && !claim {
		return nil, retryFinalBackup(ctx, p, o)
	}
	if err := CheckBackup(p); err != nil {
		return nil, err
	}
	key, token, uid := v1alpha1.AnnotationBackup, rand.Text(), p.Current.UID
	if claim {
		key = v1alpha1.AnnotationClaimBackups
		if err := o.ConfirmChange(ctx, "This makes the present data of %s its newest backup, which the next guest receives. "+
			"No other guest can then add backups.", g); err != nil {
			return nil, err
		}
	}
	if err := allowDrop(ctx, o, p, token); err != nil {
		return nil, err
	}
	if err := o.Instruct(ctx, p.Current, key, token); err != nil || !o.Wait || o.IsDryRun() {
		return nil, err
	}
	_, err = c.AwaitEntry(ctx, g, o, func(ctx context.Context, e *client.Entry) (_ client.Progress, err error) {
		if p, err = o.Contracts.Pair(ctx, e.DeclaredGuest); err != nil {
			return client.Progress{}, err
		}
		if p.Current == nil || p.Current.UID != uid {
			return client.Progress{}, errors.New("the guest has ended")
		}
		// A later request replaces this one, and its backup is at least as recent.
		if r := compute.Data(p.Current).LastRequest; r != nil && (r.Token == token || r.Token == p.Current.Annotations[key]) {
			return client.Progress{Ready: r.Error == ""}, errorOf(r)
		}
		if transfer, ok := client.TransferOf(p.Current); ok {
			return transfer, nil
		}
		if slices.Contains(unavailableStates, e.Status.State) {
			return client.Blocked("the guest cannot be backed up now: " + e.Status.Message), nil
		}
		return client.Progress{Step: "Waiting for the backup to start"}, checkRole(p)
	})
	if err != nil {
		return nil, fmt.Errorf("the backup of %s is not complete: %w", g, err)
	}
	data := compute.Data(p.Current)
	if full := compute.LastFullBackup(data.Backups, p.Current.Spec.Data, time.Now()); full != nil {
		o.Warn(fmt.Sprintf("%s; to get the data back, run: kubectl infra restore %s --from %s", full, g.Args(), view.ShortID(full.ID)))
	}
	backup := find.First(data.Backups, func(b v1alpha1.Backup) bool { return b.ID == data.LastRequest.BackupID })
	backup.ID = data.LastRequest.BackupID
	if c := compute.DataFailure(p.Current.Status.Conditions, v1alpha1.ConditionBackedUp); c != nil {
		o.Warn(printable.Line(c.Message))
	} else if backup.Inconsistent {
		o.Warn("the backup is inconsistent, because files changed while it was taken and data.maxPauseSeconds is 0")
	}
	return &backup, nil
}

// unavailableStates are the states in which the backup controller cannot log in to a guest.
var unavailableStates = []v1alpha1.GuestState{v1alpha1.GuestStopped, v1alpha1.GuestSuspended, v1alpha1.GuestUnreachable}

// retryFinalBackup lets the release of a guest that is off start it for its final backup.
func retryFinalBackup(ctx context.Context, p *client.GuestPair, o *client.DataOptions) error {
	if compute.Suspended(p.Current) {
		return p.Unavailable(p.Current)
	}
	if compute.Stopped(p.Current) && compute.StopBackup(p.Current) == "" {
		o.Warn(compute.MessageBackupStart)
	}
	o.Warn(p.String() + " is being released, so it ends after this backup")
	return o.Instruct(ctx, p.Current, v1alpha1.AnnotationBackup, rand.Text())
}

// FlawError means that a backup was stored, but may not restore the whole service.
type FlawError struct {
	BackupID, Message string
}

func (e *FlawError) Error() string { return e.Message }

func errorOf(r *v1alpha1.BackupRequestResult) error {
	switch {
	case r.Error == "":
		return nil
	case r.BackupID != "":
		return &FlawError{r.BackupID, printable.Line(r.Error)}
	}
	return errors.New(printable.Line(r.Error))
}

// allowDrop lets the request with the given token delete damaged backups, if the options say so.
func allowDrop(ctx context.Context, o *client.DataOptions, p *client.GuestPair, token string) error {
	if !o.DropDamaged {
		return nil
	}
	damage := compute.DataFailure(p.Current.Status.Conditions, v1alpha1.ConditionBackedUp)
	if damage == nil || damage.Reason != v1alpha1.ReasonRepositoryDamaged {
		return fmt.Errorf("%s does not report damaged backups, so nothing was deleted: repeat the command without --drop-damaged", p)
	}
	o.Warn(printable.Line(damage.Message))
	if err := o.ConfirmChange(ctx, "After a new backup, this permanently deletes each backup of %s that lacks data, including its intact files. "+
		"Do not continue while you are copying or restoring the storage, because a file that has not arrived yet counts as lost.", p); err != nil {
		return err
	}
	return o.Instruct(ctx, p.Current, model.AnnotationDropDamagedBackups, token)
}

// CheckBackup returns an error if the contract's guest cannot take a manual backup now.
func CheckBackup(p *client.GuestPair) error {
	if err := checkRole(p); err != nil {
		return err
	}
	return p.Unavailable(p.Current)
}

// checkRole returns an error unless the contract has a guest that is meant to be backed up.
func checkRole(p *client.GuestPair) error {
	if err := p.RequireData(); err != nil {
		return err
	}
	switch {
	case !p.Running():
		if err := p.EndedError(); err != nil {
			return err
		}
		if _, err := p.ComputeContractName(); err != nil {
			return err
		}
		return fmt.Errorf("%s has no running guest: see kubectl infra tree %s", p, p.Deployment.Arg())
	case p.Current.Spec.DataRole == v1alpha1.DataFenced:
		return fmt.Errorf("%s is moving to a new guest: wait for the move, or run kubectl infra move %s --abort", p, p.Args())
	case p.Current.Spec.Data == nil && meta.IsStatusConditionFalse(p.Deployment.Status.Conditions, v1alpha1.ConditionSecretsAgreed):
		return errors.New(p.Deployment.ConditionMessage(v1alpha1.ConditionSecretsAgreed))
	}
	return nil
}

package backup

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

var (
	// errInterrupted means that the contract changed during a task. The next reconcile starts at once.
	errInterrupted = errors.New("the contract has changed")
	// errWaiting means that the task waits, usually for the task of another contract. It is not a failure.
	errWaiting = errors.New("waiting for a guest")
	// errRestarting means that the task waits for the restart of its guest.
	errRestarting = fmt.Errorf("%w: the guest restarts", errWaiting)

	// errSkipped means that the user has released the guest without a final backup.
	errSkipped = errors.New("the final backup was skipped")
	// errUnused means that the guest has no data of its own, so its release needs no backup.
	errUnused = errors.New("the guest has no data")
	// errProvenance means that a backup has the data, but may lack the manifest or the Secret that belong to it.
	errProvenance = errors.New("the backup may lack its manifest or its Secret")
	// errGivenUp means that the only attempt of a final backup has failed earlier.
	errGivenUp = errors.New("the final backup failed")
	// errInconsistent means that files changed although the guest was fenced.
	errInconsistent = errors.New("files changed during the final backup")
	// errUnreadable accompanies repository.ErrDamaged if the damage prevents every backup and restore.
	errUnreadable = errors.New("the repository cannot be opened")

	errStopped     = &problem{v1alpha1.ReasonStopped, "the guest is stopped; the command `kubectl infra start` starts it"}
	errUnreachable = &problem{v1alpha1.ReasonGuestUnreachable, "the guest does not answer SSH; check the guest, its host and the requester's network"}
)

// A problem is a failure as a condition reports it.
type problem struct{ reason, message string }

func (p *problem) Error() string { return p.message }

func problemf(reason, format string, args ...any) *problem {
	return &problem{reason, strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", "; ")} // errors.Join adds lines.
}

// isUnreachable reports whether an error means that the guest did not answer.
func isUnreachable(err error) bool {
	return errors.Is(err, errUnreachable) || errors.Is(err, client.ErrUnreachable) || errors.Is(err, client.ErrHostKey)
}

// contractName returns the name by which the user knows the contract.
func contractName(c *v1alpha1.ComputeContract) string {
	_, name, _ := strings.Cut(c.Spec.Backup.Repository, "/")
	return name
}

// locationName names the setting that the user must check if the storage is wrong.
func locationName(c *v1alpha1.ComputeContract) string {
	if ref := c.Spec.Backup.SecretRef; ref != nil {
		return "the Secret " + ref.Name
	}
	return "the backup directory or default bucket"
}

// explain returns the reason and the message for an error. An unknown error gets the fallback reason.
func explain(c *v1alpha1.ComputeContract, err error, fallback string) *problem {
	var known *problem
	if errors.As(err, &known) {
		return known
	}
	if p := explainStorage(c, err); p != nil {
		return p
	}
	var space *transfer.NoSpaceError
	switch {
	case errors.As(err, &space):
		return problemf(v1alpha1.ReasonNoSpace, "the backup needs %s and the guest has %s; raise resources.storage", units.FormatSize(space.Need), units.FormatSize(space.Have))
	case errors.Is(err, transfer.ErrNoSpace):
		return problemf(v1alpha1.ReasonNoSpace, "%v; raise resources.storage", err)
	case errors.Is(err, transfer.ErrHookFailed):
		return problemf(v1alpha1.ReasonHookFailed, "%v; correct or remove /etc/infra/before-backup in the guest", err)
	case errors.Is(err, transfer.ErrPathMissing):
		return problemf(v1alpha1.ReasonPathMissing, "%v", err)
	case errors.Is(err, transfer.ErrTooLarge):
		return dataTooLarge(c, err)
	case errors.Is(err, client.ErrAgentTooOld), errors.Is(err, transfer.ErrVersion):
		return problemf(v1alpha1.ReasonAgentTooOld, "%v", err)
	case isUnreachable(err):
		return errUnreachable
	}
	return problemf(fallback, "%v", err)
}

// explainStorage returns nil unless the error comes from the repository or its storage.
func explainStorage(c *v1alpha1.ComputeContract, err error) *problem {
	name := contractName(c)
	switch {
	case errors.Is(err, storage.ErrReadOnly):
		return problemf(v1alpha1.ReasonStorageUnavailable, "cannot write the backups of %s; give %s the permission to write and delete, which even a restore requires: %v", name, locationName(c), err)
	case errors.Is(err, storage.ErrUnavailable), errors.Is(err, storage.ErrInvalidLocation):
		if !compute.OwnsData(c) {
			return problemf(v1alpha1.ReasonStorageUnavailable, "cannot read the backups of %s, so its guest waits; check %s: %v", name, locationName(c), err)
		}
		return problemf(v1alpha1.ReasonStorageUnavailable, "cannot store the backups of %s; check %s: %v", name, locationName(c), err)
	case errors.Is(err, repository.ErrLocked):
		return problemf(v1alpha1.ReasonStorageUnavailable, "another program has locked the backups of %s; wait for it, or run `restic unlock`: %v", name, err)
	case errors.Is(err, repository.ErrWrongPassword):
		if c.Spec.Backup.SecretRef != nil {
			return problemf(v1alpha1.ReasonWrongPassword, "the password does not open the backups of %s; correct the key password in %s", name, locationName(c))
		}
		return problemf(v1alpha1.ReasonWrongPassword, "no default password opens the backups of %s; import the recovery key of the installation that wrote them, or put their password in a Secret", name)
	case errors.Is(err, repository.ErrSuperseded) && compute.StartedEmpty(c):
		return problemf(v1alpha1.ReasonSuperseded, "another guest owns the backups of %s, and this guest started empty; to get those backups, copy what you need from this guest, "+
			"and then stage and request the contract; if you want this guest's data instead, run %s", name, command(c, "backup", "--claim"))
	case errors.Is(err, repository.ErrSuperseded):
		return problemf(v1alpha1.ReasonSuperseded, "a newer guest owns the backups of %s; release this guest, or run %s", name, command(c, "backup", "--claim"))
	case errors.Is(err, repository.ErrFull):
		return repositoryFull(c)
	case errors.Is(err, errUnreadable):
		return unreadable(c, err)
	case errors.Is(err, repository.ErrDamaged), errors.Is(err, transfer.ErrIncomplete) && !compute.OwnsData(c):
		return problemf(v1alpha1.ReasonRepositoryDamaged, "the backups of %s are damaged; check the storage with `restic check --read-data`, and set data.from to an intact backup if a restore fails: %v", name, err)
	}
	return nil
}

func unreadable(c *v1alpha1.ComputeContract, err error) *problem {
	reason := v1alpha1.ReasonRepositoryDamaged
	if compute.OwnsData(c) {
		reason = fault.ReasonRepositoryUnreadable
	}
	return problemf(reason, "no backup of %s can be stored or restored; repair the directory %s in the storage: %v", contractName(c), c.Spec.Backup.Repository, err)
}

// raiseLimitCommand returns the command that makes room for a number of bytes and their history.
func raiseLimitCommand(c *v1alpha1.ComputeContract, bytes int64) string {
	return command(c, "resize", fmt.Sprint("--max-backup-size ", units.Bytes(compute.BackupLimitFor(bytes))))
}

// command returns a command of the plugin for a contract's guest, which a user can paste.
func command(c *v1alpha1.ComputeContract, verb, flags string) string {
	name := c.Spec.Backup.Repository
	if view.IsType(path.Dir(name)) {
		name = "infra/" + name
	}
	return fmt.Sprintf("`kubectl infra %s %s %s`", verb, name, flags)
}

func dataTooLarge(c *v1alpha1.ComputeContract, err error) *problem {
	limit := c.Spec.Data.SizeLimit()
	if data, ok := errors.AsType[*transfer.TooLargeError](err); ok {
		return problemf(v1alpha1.ReasonRepositoryFull, "the data has %s, including holes and every hard link, but data.maxSize is %s; run %s",
			units.FormatSize(data.Size), units.FormatSize(limit), raiseLimitCommand(c, max(data.Size, limit)))
	}
	return problemf(v1alpha1.ReasonRepositoryFull, "%v", err)
}

func repositoryFull(c *v1alpha1.ComputeContract) *problem {
	limit, newest := c.Spec.Data.SizeLimit(), ""
	if backups := compute.Data(c).Backups; len(backups) > 0 && backups[0].Size > 0 {
		newest = fmt.Sprintf(", and the newest one has %s of data", units.FormatSize(backups[0].Size))
	}
	return problemf(v1alpha1.ReasonRepositoryFull, "the backups of %s have reached data.maxSize (%s)%s; run %s, or lower data.keepDays",
		contractName(c), units.FormatSize(limit), newest, raiseLimitCommand(c, limit))
}

// repositoryMissing is the problem of an empty repository for a contract that may have had backups.
func (p *pass) repositoryMissing(evidence string) *problem {
	location, remedy := locationName(p.c), "set data.from to none"
	if p.c.Spec.Backup.SecretRef != nil {
		location = locationName(p.c) + " (or the backup directory, if that Secret has no url)"
	}
	switch {
	case compute.OwnsData(p.c): // If the storage returned first, the value none would ask for an empty guest.
		remedy = "run " + command(p.c, "backup", "--claim")
	case p.c.Spec.Data.From == v1alpha1.FromNone:
		remedy = "change data.restoreToken to start empty again"
	}
	return problemf(v1alpha1.ReasonRepositoryMissing, "%s %s, but the storage has none; correct %s, or %s", contractName(p.c), evidence, location, remedy)
}

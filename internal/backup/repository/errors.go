package repository

import "errors"

// Errors of the storage, such as storage.ErrUnavailable, are returned too.
var (
	// ErrNotFound means that the storage answers and contains no repository.
	ErrNotFound = errors.New("the storage contains no backup repository")
	// ErrWrongPassword means that none of the passwords opens the repository.
	ErrWrongPassword = errors.New("the password does not open the backup repository")
	// ErrDamaged means that stored data is missing or fails verification.
	ErrDamaged = errors.New("the backup repository is damaged")
	// ErrRefused means that the storage lists a pack, but fails to return it, as in an archive tier. The pack may be intact.
	ErrRefused = errors.New("a listed file cannot be read")
	// ErrLocked means that another process uses the repository. The operation can be retried.
	ErrLocked = errors.New("the backup repository is in use")
	// ErrSuperseded means that another guest owns the highest generation.
	ErrSuperseded = errors.New("a newer guest owns the backups")
	// ErrFull means that more data would exceed the repository's size limit.
	ErrFull = errors.New("the backup repository is full")
	// ErrSnapshotNotFound means that no snapshot has the given ID.
	ErrSnapshotNotFound = errors.New("the backup does not exist")
	// ErrAmbiguousID means that several snapshots have IDs with the given prefix.
	ErrAmbiguousID = errors.New("the ID matches several backups")
)

var (
	errAuthentication = errors.New("the data fails authentication")
	errClosed         = errors.New("the backup has already ended")
)

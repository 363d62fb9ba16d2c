package guestdata

import "errors"

var (
	// errReverted means that another client has undone the edit for which an operation waits.
	errReverted = errors.New("the contract was edited again, or the move was aborted")
	// errNoSuchBackup means that the repository has no backup with the requested ID.
	errNoSuchBackup = errors.New("the backup does not exist")
)

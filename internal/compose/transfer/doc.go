//go:build linux

// Package transfer receives the large mounts, the imports and the build contexts of a Compose project in its guest.
//
// A transfer fills a spool outside the data, and is then sealed for one revision. The runner's switch to that revision puts
// the files in place. That step can be repeated, and until it has finished, the target's record holds the project back.
// Without the spool, an interruption would leave the files half old and half new.
//
// A context is not data, and no service uses it, so its files are put in place as soon as they are sealed.
//
// No transfer overwrites data. To replace data, the switch first applies a [Replacement], which deletes it only if it is exactly as
// it was before a backup.
//
// The package knows neither revisions nor containers. Its caller stops the services that use a target.
package transfer

//go:build linux

package system

import "errors"

var (
	errReboot       = errors.New("the guest reboots")
	errPowerCut     = errors.New("the guest did not shut down in time, and was killed")
	errNotInstalled = errors.New("was not found")
)

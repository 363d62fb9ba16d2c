//go:build !linux

package vm

import (
	"errors"
	"syscall"
)

// Virtual machines run only on Linux. This file lets the controller compile on other systems.

func killWithParent() *syscall.SysProcAttr { return nil }

func socketpair() ([2]int, error) { return [2]int{}, errors.New("virtual machines require Linux") }

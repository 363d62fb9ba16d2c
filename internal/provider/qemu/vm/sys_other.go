//go:build !linux

package vm

import (
	"errors"
	"os/exec"
)

// Virtual machines run only on Linux. This file lets the controller compile on other systems.

var errNotLinux = errors.New("virtual machines require Linux")

func startDependent(*exec.Cmd) error { return errNotLinux }

func socketpair() ([2]int, error) { return [2]int{}, errNotLinux }

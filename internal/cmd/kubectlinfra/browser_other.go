//go:build !unix

package kubectlinfra

import "os/exec"

// Only Unix has the job control that these functions work around.

func detach(*exec.Cmd) {}

func allowBackgroundRead() {}

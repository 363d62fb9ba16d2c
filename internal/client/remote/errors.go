package remote

import (
	"cmp"
	"fmt"
)

// Step is a part of the way to the API or to a guest.
type Step string

// These are the steps in their order.
const (
	StepSSH        Step = "SSH"
	StepPlugin     Step = "Plugin"
	StepKubeconfig Step = "Kubeconfig"
	StepService    Step = "Service"
	StepGuest      Step = "Guest"
)

var failures = map[Step]string{
	StepSSH:        "the SSH connection to %s has failed",
	StepPlugin:     "the plugin on %s has not started",
	StepKubeconfig: "the plugin on %s has no kubeconfig",
	StepService:    "the service on %s does not answer",
	StepGuest:      "%s cannot connect to the guest",
}

// Error names the step that has failed.
type Error struct {
	Step   Step
	Server Address
	// Message has the cause and the remedy.
	Message string
}

// Error implements error.
func (e *Error) Error() string {
	return fmt.Sprintf(cmp.Or(failures[e.Step], "a request to %s has failed"), e.Server.Host) + ": " + e.Message
}

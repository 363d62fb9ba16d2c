package rollout

import (
	"errors"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// ErrDisconnected means that a request to the runner has no result.
var ErrDisconnected = errors.New("the connection to the guest has failed")

// RunnerError is a result of the runner other than a success. Its message can contain the project's variables.
type RunnerError struct {
	Outcome project.Outcome
	Message string
	// Disturbed and TimedOut are those of the project.Result.
	Disturbed, TimedOut bool
}

func (e *RunnerError) Error() string { return e.Message }

// ErrorOf returns nil for a success, and otherwise a *RunnerError.
func ErrorOf(result *project.Result) error {
	if result.Outcome == project.Succeeded {
		return nil
	}
	return &RunnerError{result.Outcome, printable.Truncate(result.Message, 4<<10), result.Disturbed, result.TimedOut}
}

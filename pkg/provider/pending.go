package provider

// PendingError is returned by Apply while the provider prepares guests in the background. The
// controller shows the progress and calls Apply again soon.
type PendingError struct {
	// Code is the diagnostic code.
	Code string
	// Progress is shown in the status, so it must not contain secrets.
	Progress string
}

// Error implements error.
func (e *PendingError) Error() string { return e.Code + ": " + e.Progress }

// Warning explains why a provider's guests are not fully isolated from their host.
type Warning struct {
	// Reason is a machine-readable word.
	Reason string
	// Message names the cause and the remedy.
	Message string
}

package provider

import "context"

// HealthChecker is a Provider that can detect in advance that it cannot start new guests.
// Implementing it is optional.
type HealthChecker interface {
	// Health returns the problems that prevent new guests from starting. The argument named
	// "images" contains the source of each offered image. An empty source means the provider's
	// default image. Problems that affect the whole host come first in the result.
	//
	// The controller calls Health every few seconds, so Health must not wait for the network. A
	// problem disappears from the result once its cause is removed.
	Health(ctx context.Context, images []string) []Problem
}

// Problem is a fault of the host that prevents guests from starting. Apply and SetPool can return a
// Problem as an error, in which case the controller retries the call.
type Problem struct { //nolint:errname // Health returns it as a value, not as an error
	// Code is the diagnostic code.
	Code string
	// Message names the cause and the remedy for the host's administrator. It contains no secrets, but can
	// contain paths and URLs, so it must not be published. It does not change while the cause stays the same.
	Message string
	// Image is the source of the affected image if the problem concerns only one image. It is empty
	// if all guests are affected.
	Image string
}

// Error implements error.
func (p *Problem) Error() string { return p.Code + ": " + p.Message }

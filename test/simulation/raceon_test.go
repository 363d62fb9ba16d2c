//go:build race

package simulation

// The race detector makes everything about ten times slower, and the model does one thing
// after the other.
func init() { modelEffort["rapid.checks"], modelEffort["chain.seeds"] = "25", "5" }

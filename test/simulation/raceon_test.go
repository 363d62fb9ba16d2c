//go:build race

package simulation

// The race detector makes the simulations about ten times slower, so run fewer schedules.
func init() { modelEffort["rapid.checks"], modelEffort["chain.seeds"] = "25", "5" }

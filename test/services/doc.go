// Package services runs examples/postgresql.yaml and examples/compose in Debian containers. While a client
// writes to the service, its guest is updated, moved, resized, rolled back, deleted and lost. One more test
// moves a service between two virtual machines, and from there to a container.
//
// Run the tests as root with `make e2e-services`. No step of TestRecipes depends on another,
// so you can select steps:
//
//	make e2e-services ARGS="-v -run 'TestRecipes/(abort|rollback)'"
//
// The step "move" installs the packages from scratch, unless you pass -short. All other guests have an
// image that contains them.
package services

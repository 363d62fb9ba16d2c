// Package services applies the recipes in examples/ to Debian containers. While a client writes to the
// service, each guest is moved, resized, rolled back, deleted and lost. One more test moves a service
// between two virtual machines, and from there to a container.
//
// Run the tests as root with `make e2e-services`. Each step boots one guest and depends on no other
// step, so you can select steps:
//
//	make e2e-services ARGS="-v -run 'TestRecipes/postgresql/(abort|rollback)'"
//
// The step "move" installs the packages from scratch, unless you pass -short. All other guests have an
// image that contains them.
package services

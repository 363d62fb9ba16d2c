// Package validation checks the kinds of socialweb.computer.
//
// Each kind has ValidateXCreate, ValidateXUpdate and ValidateXStatusUpdate functions for the registry
// strategies. [ValidateDeclaration] and [ValidateEphemeralDeclaration] check the part that is stored
// in a record. The record decoder also calls them, so that the API and the repository agree on what is
// valid. A test verifies that the limits match the lexicons.
//
// The package does not use validation-gen. Declarative validation requires versioned types, a scheme
// and a request, which are not available for a record read from a repository, and its messages do not
// suggest a remedy. Checking a rule in both places would report it twice.
//
// Updates validate only what changes. An unchanged declaration passes even if a limit has since been
// lowered, so that it never blocks a write to labels, finalizers or the status.
package validation

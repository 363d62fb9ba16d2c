// Package recovery tests docs/recovery-operators.md with separate installations, two reference PDSes and
// real guests. Run it with `make e2e PKGS=./test/e2e/recovery`.
package recovery

// Package components tests one component at a time against a real API server. Each file's name begins
// with its component.
//
// These tests share a package because every package that starts a server takes seconds to compile and
// to link. The tests that require no server are beside their code, where `make test` runs them.
package components

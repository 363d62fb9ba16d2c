// Package memory runs the server as a process, and checks and measures how much memory it needs.
// `make e2e-memory` runs the test, and `make bench` runs the benchmarks.
package memory

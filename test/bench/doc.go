// Package bench compares the server with direct calls to its PDS and prints the ratios. Both sides
// are measured in the same run. `make bench` runs the package and writes docs/benchmarks.md.
// Timings never fail a benchmark.
package bench

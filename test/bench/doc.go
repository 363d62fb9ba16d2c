// Package bench compares the server with a baseline, such as direct calls to its PDS, in the same
// run. `make bench` runs the package, prints all results, and updates the rows that
// docs/benchmarks.md and README.md show. Timings never fail a benchmark.
package bench

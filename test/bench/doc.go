// Package bench measures the server and its PDS side by side in one run, and prints the ratios. `make
// bench` runs it and writes docs/benchmarks.md. Timings never cause a failure.
package bench

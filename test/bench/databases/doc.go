// Package databases measures the backups of busy databases in local guests, with the real agent, protocol
// and repository. It requires sqlite3 and PostgreSQL, so it has the build tag e2e. `make bench` runs it and
// updates its rows in docs/benchmarks.md. A damaged database fails the benchmark, but a timing never does.
package databases

// Package controlplane compares the Infra kind with an equivalent CRD on the same kube-apiserver
// and etcd. It requires the programs in bin/, so it has the build tag e2e. `make bench` runs it and
// updates its rows in docs/benchmarks.md. Timings never fail a benchmark.
//
// The custom resources are copies of the Infras, so both sides serve the same bytes. Responses are
// read completely but not decoded, because decoding costs the same on both sides. List responses
// are gzipped, because client-go asks for gzip. The servers, the reference PDS and the client share
// the machine's cores, and etcd does not sync to disk. The latency breakdowns show averages, which
// come from the servers' metrics. CPU time is measured per process during the requests.
package controlplane

// Package controlplane benchmarks this server against an equivalent CRD on one real control plane,
// with a shared kube-apiserver and etcd. It requires the binaries in bin/ and has the e2e build tag.
// `make bench` runs it and writes its section of docs/benchmarks.md. Timings never cause a failure.
//
// The custom resources are copies of this server's objects, so both sides serve the same bytes.
// Responses are read completely but not decoded, because decoding costs the same on both sides. Lists
// are gzipped, as client-go requests. All servers, the reference PDS and the client share the
// machine's cores, and etcd runs without fsync. Time breakdowns are means from the servers' metrics.
// CPU time is measured per process during the requests.
package controlplane

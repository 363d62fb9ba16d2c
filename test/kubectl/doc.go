// Package kubectl tests the server with the real kubectl. The tests run against the dev server,
// with both the embedded PDS and the reference PDS. With the build tag e2e, they also run through
// the aggregator of a real control plane.
package kubectl

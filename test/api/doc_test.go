// Package api tests the whole server through its HTTP API. The tests call the server with the
// generated clientset and with plain HTTP. They also call the PDS directly with XRPC. A proxy
// between the server and its PDS injects faults.
//
// If a test calls onBoth, it runs on the embedded PDS and on the reference PDS. Most other tests
// use only the embedded PDS. The gate sets TEST_PDS=embedded, and leaves the reference PDS to
// `make test-integration`.
package api

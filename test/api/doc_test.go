// Package api tests the whole server through its HTTP API. The tests use the generated clientset
// and plain HTTP to reach the server, and XRPC to reach the PDS directly. A proxy between the
// server and its PDS injects faults.
//
// Tests that call onBoth run on the embedded PDS and on the reference PDS. Most other tests use
// only the embedded PDS.
package api

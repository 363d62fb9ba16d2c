// Package contracts tests a deployment's lifecycle end to end. The tests stage, request, fulfill,
// release and end contracts. They edit and delete deployments through both the API and the PDS. The
// control plane, garbage collector, PDS and controller are real. The controller runs as two
// replicas with its service account's permissions. The tests simulate a fulfiller through the API,
// and edit records with a plain XRPC client.
//
// # Time
//
// An EphemeralInfra's deadline is its record's createdAt plus ttlSeconds. A test writes the record
// with a backdated createdAt, as any atproto client can. A TTL of 120 s then expires within
// seconds. Unlike the controller's unit tests, these tests change no clocks. If the contract is not
// deployed before the deadline, the test restarts with more time.
package contracts

// Package client implements the operations of a user on deployments and guests. It resolves a
// guest's name, requests and changes guests, waits for them and recovers them. It also gets SSH
// certificates and logs, and reads offers.
//
// The package calls the API server, and reads some public records directly from a PDS. It does not
// parse flags or use a terminal; that is the job of its callers, such as the kubectl plugin. Its
// errors include a remedy, which is usually a `kubectl infra` command.
//
// A separate cluster can serve the ComputeContracts. Methods that require both clusters take a
// second [Client], which is usually the same as the receiver.
package client

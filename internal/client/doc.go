// Package client implements what a user can do with deployments and guests: resolve a guest's name,
// request, change and wait for guests, get SSH certificates and logs, read offers, and recover guests.
//
// It calls the API server, and reads some public records directly from a PDS. It does not parse flags
// or use a terminal; that is the job of its callers, such as the kubectl plugin. Its errors name a
// remedy, which is usually a `kubectl infra` command.
//
// A separate cluster can serve the ComputeContracts. Methods that require both clusters take a second
// [Client], which is usually the same as the receiver.
package client

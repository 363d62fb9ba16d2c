// Package client implements the operations that a user performs on deployments and guests. It can
// resolve a guest's name, and can request, change, wait for and recover guests. It also fetches SSH
// certificates, logs and offers.
//
// The package calls the API server, and reads some public records directly from a PDS. It does not
// parse flags or use a terminal. That is the job of its callers, such as the kubectl plugin. Its
// errors include a remedy, which is usually a `kubectl infra` command.
//
// A separate cluster can serve the ComputeContracts. A method that needs both clusters therefore
// takes a second [Client]. That argument is usually the same as the receiver.
package client

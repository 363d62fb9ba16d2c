// Package atproto is a client for one account's repository at its PDS.
//
// [Repo] is the interface that the storage uses, and [Client] implements it over XRPC. Package pdsnet
// provides the connections, package budget limits the request rate, package events delivers repository
// events, and package recordcid computes record CIDs.
//
// The package returns the sentinel errors in errors.go. Callers map them to Kubernetes API errors.
package atproto

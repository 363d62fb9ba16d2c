// Package dev implements the command `infra-apiserver dev`, which runs an installation for
// development. The installation uses an embedded PDS unless you supply an external one. An optional
// second account hosts the guests.
//
// The data directory has the layout that package installation describes. It also contains:
//
//	pds/      the embedded PDS's data
//	pds.json  the PDS's URL and account
package dev

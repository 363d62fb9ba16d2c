// Package dev implements infra-apiserver dev: an installation with an embedded PDS, unless you supply one, and an
// optional second account that hosts the guests.
//
// The data directory has the layout of package installation. It also contains:
//
//	pds/      the embedded PDS's data
//	pds.json  the PDS's URL and account
package dev

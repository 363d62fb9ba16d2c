// Package network rents real guests from accounts on the reference PDS that are behind an entryway,
// or that move to another PDS.
package network

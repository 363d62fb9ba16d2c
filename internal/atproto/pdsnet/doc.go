// Package pdsnet connects to PDSes. Tenants choose the hosts, so the hosts are untrusted. The package
// validates host URLs, restricts which addresses can be dialed and limits the connections per host.
// Packages atproto and events send the requests.
package pdsnet

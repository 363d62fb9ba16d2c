// Package outage tests what keeps working while the replicas or the PDS are unavailable, and that
// everything recovers without a restart.
package outage

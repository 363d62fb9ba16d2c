// Package outage tests which features keep working while the replicas or the PDS are unavailable.
// It also checks that everything recovers without a restart.
package outage

// Package lifecycle tests server startup, startup failures, certificate rotation and shutdown. It has
// its own control plane because the tests are disruptive.
package lifecycle

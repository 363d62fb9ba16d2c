// Package kcp tests the server from the perspective of a kcp shard: over mutual TLS, with workspace
// paths and without a user. A simulated shard replays the requests of kcp's virtual storage.
// TestKCP repeats the main checks through a real kcp. To run it, use `make e2e-kcp`.
package kcp

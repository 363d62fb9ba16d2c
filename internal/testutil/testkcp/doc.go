// Package testkcp is a fake kcp for tests. Over TLS, it serves an APIExport's provider workspace
// and one virtual workspace per shard. It responds as the source code of kcp v0.32 does, including
// the quirks. [KCP.Upgrade] selects the behavior of later versions, and tests can inject failures.
// The fake does not replace tests that require a real kcp.
package testkcp

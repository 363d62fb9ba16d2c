// Package testproxy is a test proxy that injects faults between a client and a PDS: refused
// connections; delayed, truncated, forged or missing responses; rate limits; revoked sessions; and
// broken or stalled event streams. You can change the faults while it runs:
//
//	p, err := testproxy.New(pds.URL)
//	defer p.Close()
//	p.Set(testproxy.Fault{Kind: testproxy.Status500}, "com.atproto.repo.putRecord")
//	…
//	p.Clear()
package testproxy

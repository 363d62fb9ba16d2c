// Package soak contains tests that run for minutes or hours on their own control plane. Run them with
// `make soak`. Each test logs its measurements as table rows.
//
// On 2 cores at full size, with both replicas on a real control plane:
//
//	TestIdle, 2 hours                     214.6 to 215.6 MiB resident for both, slope -0.8 MiB an hour; 7,008 and 7,069 series
//	TestQuotaAfterSilence, 6 minutes      a new quota is usable after 0.3 s
//	TestLoad, 7 minutes                   42,000 writes, 100 a second, to 1,000 watches: event latency p50 6 ms, p99 20 ms,
//	                                      102 ms at most; a history of 12,800 changes of 8.2 KiB, 102 MiB live
//	TestRollingRestart (e2e/lifecycle)    1,722 requests, none failed; 1,100 watches, none got 410
package soak

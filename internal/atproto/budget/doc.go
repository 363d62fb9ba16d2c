// Package budget limits the rate of requests to a PDS.
//
// All requests from this process to one host share a [Budget], which enforces a rate, queues tenants
// fairly, and pauses after a 429 until the PDS's limit resets. A [Registry] holds the budgets of all
// hosts. Package atproto calls [Budget.Acquire] before it sends a [Request], and reports the response
// to [Budget.Observe].
package budget

package metrics

import (
	"strconv"
	"time"
)

var (
	pdsRequests = histogram("pds_request_duration_seconds",
		"Latency of XRPC requests to a PDS, by method NSID and HTTP status; code <error> means no response.",
		[]float64{.005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30}, "method", "code")
	pdsRefusals = counter("pds_requests_refused_total",
		"Requests to a PDS that were not sent because a 429 had paused the host or account, or the client-side rate limit was reached.", "reason")
)

// PDSRequest records a request that was sent. A status of 0 means that there was no response.
func PDSRequest(method string, status int, took time.Duration) {
	pdsRequests.WithLabelValues(method, code(status)).Observe(took.Seconds())
}

// noResponse is the code label for a request without a response. client-go uses the same value.
const noResponse = "<error>"

// distinctStatuses are the HTTP statuses that have their own label. Other statuses are grouped by
// class, such as 5xx, so that a PDS cannot create arbitrary series.
var distinctStatuses = map[int]bool{200: true, 400: true, 401: true, 403: true, 404: true, 413: true, 429: true, 500: true, 502: true, 503: true, 504: true}

func code(status int) string {
	switch {
	case distinctStatuses[status]:
		return strconv.Itoa(status)
	case status < 100 || status > 599:
		return noResponse
	default:
		return strconv.Itoa(status/100) + "xx"
	}
}

// Reasons why a request to a PDS is not sent.
const (
	// RefusedHost means that requests to the host are paused after a 429.
	RefusedHost = "host_paused"
	// RefusedAccount means that the account's writes are paused after a 429.
	RefusedAccount = "account_paused"
	// RefusedRate means that the client-side rate limit for the host was reached.
	RefusedRate = "own_rate"
)

// PDSRefused counts a request that was not sent, by one of the reasons above.
func PDSRefused(reason string) { pdsRefusals.WithLabelValues(reason).Inc() }

package gateway

import (
	"net/http"
	"strconv"
	"sync"

	"k8s.io/component-base/metrics"
	"k8s.io/component-base/metrics/legacyregistry"
)

var (
	responses = metrics.NewCounterVec(&metrics.CounterOpts{
		Name:           "infra_gateway_requests_total",
		Help:           "Number of finished requests to the gateway, by the class of the status code, such as 5xx.",
		StabilityLevel: metrics.ALPHA,
	}, []string{"code"})
	openStreams = metrics.NewGauge(&metrics.GaugeOpts{
		Name:           "infra_gateway_streams",
		Help:           "Requests and WebSockets that the gateway has queued or is forwarding.",
		StabilityLevel: metrics.ALPHA,
	})
	loginResults = metrics.NewCounterVec(&metrics.CounterOpts{
		Name:           "infra_gateway_logins_total",
		Help:           "Number of the gateway's SSH logins to guests, by result (success or failure).",
		StabilityLevel: metrics.ALPHA,
	}, []string{"result"})
	registerMetrics = sync.OnceFunc(func() { legacyregistry.MustRegister(responses, openStreams, loginResults) })
)

// recorder remembers the status code of a response.
type recorder struct {
	http.ResponseWriter
	status int
}

func (r *recorder) WriteHeader(status int) {
	r.status = status
	r.ResponseWriter.WriteHeader(status)
}

// Unwrap lets [http.ResponseController] flush and hijack the connection.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

// count counts the request, unless the visitor left before the guest answered.
func (r *recorder) count(left bool) {
	if !left || r.status != http.StatusBadGateway {
		// Only the response to a WebSocket bypasses WriteHeader.
		responses.WithLabelValues(strconv.Itoa(max(r.status, http.StatusSwitchingProtocols)/100) + "xx").Inc()
	}
}

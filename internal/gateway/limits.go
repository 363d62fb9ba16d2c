package gateway

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
)

// Limits bounds the work and the memory of a gateway. The flags describe the fields.
type Limits struct {
	MaxRequests, RouteConcurrency, BufferMiB int
	StallTimeout                             time.Duration
}

// DefaultLimits returns limits within which the gateway holds about 1.5 GiB.
func DefaultLimits() Limits {
	return Limits{MaxRequests: 4096, RouteConcurrency: 128, BufferMiB: proxy.DefaultBufferMiB, StallTimeout: proxy.DefaultStallTimeout}
}

// requestBytes is the most that an open request uses, apart from its headers and its share of BufferMiB.
const requestBytes = 200 << 10

// LimitsWithin returns the default limits, lowered so that the gateway holds at most some bytes of memory.
func LimitsWithin(bytes int64) Limits {
	l := DefaultLimits()
	l.BufferMiB = min(l.BufferMiB, int(bytes>>20)*5/8)
	l.MaxRequests = min(l.MaxRequests, int((bytes-int64(l.BufferMiB)<<20)/requestBytes))
	return l
}

// AddFlags adds a flag for each limit.
func (l *Limits) AddFlags(fs *pflag.FlagSet) {
	fs.IntVar(&l.MaxRequests, "gateway-max-requests", l.MaxRequests,
		"Maximum number of open requests to the gateway, including queued requests, WebSockets and the connections of TCP routes. Beyond it, the busiest route loses a request.")
	fs.IntVar(&l.RouteConcurrency, "gateway-route-concurrency", l.RouteConcurrency,
		"Number of new requests that the gateway forwards to one route at a time. Further requests wait in a queue.")
	fs.IntVar(&l.BufferMiB, "gateway-buffer-mib", l.BufferMiB,
		"Memory in MiB for transfers that are blocked. Each counts as up to 2 MiB. Beyond it, the gateway resets a transfer of the connection that uses most. "+
			"It also determines the upload window of HTTP/2.")
	fs.DurationVar(&l.StallTimeout, "gateway-stall-timeout", l.StallTimeout,
		"Time after which the gateway ends a transfer whose visitor has stopped sending or reading.")
}

// ValidateFlags is like Validate, and names the flags.
func (l *Limits) ValidateFlags() error {
	return l.Validate("--gateway-max-requests", "--gateway-route-concurrency", "--gateway-buffer-mib", "--gateway-stall-timeout")
}

// Validate returns all errors in the limits. The arguments name the settings.
func (l *Limits) Validate(maxRequests, routeConcurrency, bufferMiB, stallTimeout string) error {
	return errors.Join(
		atLeast(maxRequests, l.MaxRequests, 1), atLeast(routeConcurrency, l.RouteConcurrency, 1),
		atLeast(bufferMiB, l.BufferMiB, proxy.WindowMiB), atLeast(stallTimeout, l.StallTimeout, time.Second))
}

func atLeast[T int | time.Duration](setting string, value, least T) error {
	if value < least {
		return fmt.Errorf("%s %v: must be at least %v", setting, value, least)
	}
	return nil
}

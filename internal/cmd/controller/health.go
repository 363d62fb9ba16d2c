package controller

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"k8s.io/component-base/metrics/legacyregistry"
	"k8s.io/klog/v2"
)

const (
	// headerTimeout limits the time to read a request's headers, and serveTimeout limits the time
	// to write the response.
	headerTimeout = 10 * time.Second
	serveTimeout  = time.Minute
)

// health implements the liveness and readiness checks.
type health struct {
	// controllers is closed when the controllers' caches have synced. It is nil on a standby replica.
	controllers atomic.Pointer[<-chan struct{}]
	// gateway is closed when the gateway's caches have synced. It is nil without a gateway.
	gateway <-chan struct{}
}

// Live always succeeds. A restart does not end an outage, and the process exits by itself if its
// controllers do not stop.
func (*health) Live(*http.Request) error { return nil }

// Ready returns an error while the gateway's caches have not synced. Without a gateway, it checks
// the leader's caches, and a standby replica is always ready.
func (h *health) Ready(*http.Request) error {
	if h.gateway != nil {
		// A new leader must stay in the gateway's Service while its controllers start.
		return synced(h.gateway)
	}
	if ready := h.controllers.Load(); ready != nil {
		return synced(*ready)
	}
	return nil
}

func synced(ready <-chan struct{}) error {
	select {
	case <-ready:
		return nil
	default:
		return errors.New("caches have not synced yet")
	}
}

// serve serves the health and metrics endpoints until the returned function is called. It returns
// an error if it cannot listen on the address.
func (h *health) serve(ctx context.Context, address string) (end func(), err error) {
	if address == "" {
		return func() {}, nil
	}
	var config net.ListenConfig
	l, err := config.Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--health-address %q: %w", address, err)
	}
	mux := http.NewServeMux()
	mux.Handle("/metrics", legacyregistry.Handler())
	mux.Handle("/livez", check(h.Live))
	mux.Handle("/healthz", check(h.Live))
	mux.Handle("/readyz", check(h.Ready))
	s := &http.Server{Handler: mux, ReadHeaderTimeout: headerTimeout, WriteTimeout: serveTimeout}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			klog.FromContext(ctx).Error(err, "Health endpoint stopped")
		}
	}()
	klog.FromContext(ctx).Info("Serving health and metrics", "address", l.Addr().String())
	return func() {
		if err := s.Close(); err != nil {
			klog.FromContext(ctx).V(2).Info("Closing the health endpoint", "err", err)
		}
		<-done
	}, nil
}

func check(is func(*http.Request) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := is(r); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, "ok")
	})
}

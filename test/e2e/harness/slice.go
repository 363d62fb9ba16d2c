package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	applycorev1 "k8s.io/client-go/applyconfigurations/core/v1"
)

// slice tracks whether the EndpointSlice needs an update. If kube-apiserver is unavailable, the
// update is retried later.
type slice struct {
	mu     sync.Mutex
	wanted bool // true once the EndpointSlice exists
	dirty  bool
}

func (s *slice) setWanted(wanted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wanted, s.dirty = wanted, true
}

func (s *slice) change() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirty = true
}

func (s *slice) take() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	take := s.wanted && s.dirty
	if take {
		s.dirty = false
	}
	return take
}

// ready sets whether a replica receives new connections, and logs each change with its reason to
// service.log.
func (p *Plane) ready(r *Replica, ready bool, reason error) {
	if !p.Balancer.set(r.Addr, ready) {
		return
	}
	p.slice.change()
	log, err := os.OpenFile(p.file("service.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = fmt.Fprintf(log, "%s %s ready=%t %v\n", time.Now().Format(time.RFC3339Nano), r.Name, ready, reason)
		err = errors.Join(err, log.Close())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}

// syncSlice updates the EndpointSlice if the readiness of a replica has changed.
func (p *Plane) syncSlice(ctx context.Context) {
	if p.slice.take() && p.writeSlice(ctx) != nil {
		p.slice.change()
	}
}

// MirrorEndpoints writes the ready endpoints to the Service's Endpoints object, which older versions
// of the aggregator read instead of EndpointSlices. It does nothing unless KubernetesDirEnv is set.
func (p *Plane) MirrorEndpoints(ctx context.Context, endpoints []discoveryv1.Endpoint) error {
	if os.Getenv(KubernetesDirEnv) == "" {
		return nil
	}
	object := applycorev1.Endpoints(ServiceName, Namespace)
	for _, e := range endpoints {
		if *e.Conditions.Ready {
			object.WithSubsets(applycorev1.EndpointSubset().
				WithAddresses(applycorev1.EndpointAddress().WithIP(e.Addresses[0])).
				WithPorts(applycorev1.EndpointPort().WithName("https").WithPort(replicaPort)))
		}
	}
	_, err := p.clients.Core.CoreV1().Endpoints(Namespace).Apply(ctx, object, metav1.ApplyOptions{FieldManager: "harness", Force: true})
	return err
}

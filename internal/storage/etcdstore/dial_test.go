package etcdstore

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"
)

// Dial retries while etcd is unavailable, and connects as soon as etcd listens again.
func TestDialRetries(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "etcd"))
	if err != nil {
		t.Fatal(err)
	}
	address := l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	connected := make(chan error, 1)
	go func() {
		c, err := Dial(ctx, "tcp", "unix://"+address)
		if err == nil {
			err = c.Close()
		}
		connected <- err
	}()
	select {
	case err := <-connected:
		t.Fatalf("Dial returned %v before anything was listening, want it to retry", err)
	case <-time.After(10 * time.Millisecond):
	}
	if l, err = net.Listen("unix", address); err != nil {
		t.Fatal(err)
	}
	defer l.Close() //nolint:errcheck // the test is over
	if err := <-connected; err != nil {
		t.Error(err)
	}
	gone, end := context.WithCancel(t.Context())
	end()
	if _, err := Dial(gone, "tcp", "127.0.0.1:1"); err == nil {
		t.Error("Dial succeeded with a canceled context, want an error")
	}
}

package etcdstore

import (
	"context"
	"net"
	"path/filepath"
	"testing"
	"time"
)

// Whoever dials an etcd that is away is connected as soon as it is there.
func TestDialWhatComesBack(t *testing.T) {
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
		t.Fatalf("connected to nobody: %v", err)
	case <-time.After(10 * time.Millisecond):
	}
	if l, err = net.Listen("unix", address); err != nil {
		t.Fatal(err)
	}
	defer l.Close() //nolint:errcheck // of a test
	if err := <-connected; err != nil {
		t.Error(err)
	}
	gone, end := context.WithCancel(t.Context())
	end()
	if _, err := Dial(gone, "tcp", "127.0.0.1:1"); err == nil {
		t.Error("connected after the end")
	}
}

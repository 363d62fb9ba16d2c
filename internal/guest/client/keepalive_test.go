package client_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

// A call keeps waiting as long as the guest answers keepalives. The call fails when the guest stops
// answering.
func TestKeepAlive(t *testing.T) {
	t.Parallel()
	hostKey, key := testguest.NewKey(t), testguest.NewKey(t)
	for name, answers := range map[string]int{"silent": 0, "answers for an hour": 240} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				there, here := net.Pipe()
				waits := unblock(here)
				go serveSilently(unblock(there), hostKey, answers)
				c, err := client.Dial(t.Context(), client.Config{
					Endpoint: "guest:22", HostKeys: []string{string(testguest.Line(hostKey))}, Signer: key,
					DialContext: func(context.Context, string, string) (net.Conn, error) { return waits, nil },
				})
				if err != nil {
					t.Fatal(err)
				}
				begin := time.Now()
				if _, err := c.Wait(t.Context()); !errors.Is(err, client.ErrUnreachable) {
					t.Errorf("Wait() error = %v, want ErrUnreachable", err)
				}
				if took, want := time.Since(begin), time.Duration(answers+2)*client.KeepAlive; took != want {
					t.Errorf("Wait took %v, want %v", took, want)
				}
				if err := c.Close(); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// serveSilently accepts any client, answers the given number of keepalives, and ignores everything
// else.
func serveSilently(conn net.Conn, hostKey ssh.Signer, answers int) {
	defer conn.Close() //nolint:errcheck // a pipe
	config := &ssh.ServerConfig{NoClientAuth: true}
	config.AddHostKey(hostKey)
	_, channels, requests, err := ssh.NewServerConn(conn, config)
	if err != nil {
		return
	}
	go func() {
		for range channels { // never answered
		}
	}()
	for request := range requests {
		if answers > 0 {
			_ = request.Reply(false, nil)
		}
		answers--
	}
}

// unblocked buffers the writes to a net.Pipe, so that both sides can write before they
// read.
type unblocked struct {
	net.Conn
	out   chan []byte
	ended chan struct{}
	once  sync.Once
}

func unblock(conn net.Conn) *unblocked {
	u := &unblocked{Conn: conn, out: make(chan []byte, 1000), ended: make(chan struct{})}
	go func() {
		for {
			select {
			case data := <-u.out:
				_, _ = conn.Write(data) // fails only if the reader has closed the pipe
			case <-u.ended:
				return
			}
		}
	}()
	return u
}

func (u *unblocked) Write(p []byte) (int, error) {
	u.out <- bytes.Clone(p)
	return len(p), nil
}

func (u *unblocked) Close() error {
	u.once.Do(func() { close(u.ended) })
	return u.Conn.Close()
}

//go:build linux

package sshd_test

import (
	"context"
	"io"
	"net"
	"testing"

	"socialweb.computer/infra-apiserver/internal/guest/account"
	"socialweb.computer/infra-apiserver/internal/guest/authorized"
	"socialweb.computer/infra-apiserver/internal/guest/process"
	"socialweb.computer/infra-apiserver/internal/guest/sshd"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

// If Close is called with a canceled context, it disconnects a client that is still logging in. The
// server rejects clients that connect after Close.
func TestCloseDisconnectsPendingLogins(t *testing.T) {
	s := sshd.New(sshd.Config{HostKey: testguest.NewKey(t), Keys: func(*account.Account, net.Addr) []authorized.Line { return nil }, Processes: process.NewTable()})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- s.Serve(ctx, l) }()
	dial := func() net.Conn {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	early := dial()
	if _, err := io.ReadFull(early, make([]byte, len("SSH-2.0"))); err != nil {
		t.Fatal(err)
	}
	at, stop := context.WithCancel(t.Context())
	stop()
	s.Close(at)
	late := dial()
	for _, c := range []net.Conn{early, late} {
		_, _ = io.Copy(io.Discard, c) // returns when the server closes the connection
		_ = c.Close()
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

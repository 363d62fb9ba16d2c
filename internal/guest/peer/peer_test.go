package peer_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	os.Exit(m.Run())
}

// echo starts a service on the loopback interface, which sandboxes share with the test.
func echo(t *testing.T) int32 {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() {
				_, _ = io.Copy(conn, conn)
				_ = conn.Close()
			}()
		}
	}()
	return int32(listener.Addr().(*net.TCPAddr).Port)
}

func deliver(t *testing.T, g *testguest.Guest, table guest.Table) guest.Settings {
	t.Helper()
	c := g.Dial(t)
	settings, err := c.Settings(t.Context())
	require.NoError(t, err)
	settings, err = c.Update(t.Context(), guest.Update{Revision: settings.Revision, Table: &table})
	require.NoError(t, err)
	return settings
}

func granting(key string, ports ...int32) (table guest.Table) {
	for _, port := range ports {
		table.Grants = append(table.Grants, guest.Grant{HostKey: key, Port: port})
	}
	return table
}

func leadingTo(t *testing.T, g *testguest.Guest, port int32) guest.Table {
	return guest.Table{Targets: []guest.Target{{Name: "db", Ports: []guest.Forward{{Local: port, Remote: port}}, Endpoint: g.Address, HostKeys: []string{g.HostKey(t)}}}}
}

func addressIn(t *testing.T, g *testguest.Guest, port int32) (address string) {
	testwait.Until(t, "db.internal resolves", func() error {
		out, err := g.OpenSSH(t, "root", nil).Command("ssh", "guest", "getent -s files hosts db.internal").Output()
		address, _, _ = strings.Cut(string(out), " ")
		return err
	})
	return net.JoinHostPort(address, strconv.Itoa(int(port)))
}

func dial(t *testing.T, address string) *net.TCPConn {
	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(testwait.Timeout)))
	return conn.(*net.TCPConn)
}

func ping(stream io.ReadWriter) error {
	_, sent := stream.Write([]byte{1})
	_, received := stream.Read(make([]byte, 1))
	return errors.Join(sent, received)
}

func requireReset(t *testing.T, conn net.Conn) {
	t.Helper()
	_, err := conn.Read(make([]byte, 1))
	require.ErrorIs(t, err, syscall.ECONNRESET)
}

func TestNameFollowsItsTarget(t *testing.T) {
	t.Parallel()
	web, first, second, port := testguest.Start(t, nil), testguest.Start(t, nil), testguest.Start(t, nil), echo(t)
	require.Empty(t, deliver(t, web, leadingTo(t, first, port)).Failures)
	address := addressIn(t, web, port)
	conn := dial(t, address)
	deliver(t, first, granting(web.HostKey(t), port))
	require.NoError(t, ping(conn), "a connection waits for its grant")
	deliver(t, web, leadingTo(t, first, port))
	require.NoError(t, ping(conn), "an unchanged table keeps the streams")

	data, bulk := make([]byte, 8<<20), dial(t, address)
	_, _ = rand.Read(data)
	go func() {
		_, _ = bulk.Write(data)
		_ = bulk.CloseWrite()
	}()
	answer, err := io.ReadAll(bulk)
	require.NoError(t, err, "a stream that its programs end is closed cleanly")
	require.True(t, bytes.Equal(data, answer))

	deliver(t, second, granting(web.HostKey(t), port))
	deliver(t, web, leadingTo(t, second, port))
	requireReset(t, conn)
	first.Kill()
	for _, g := range []*testguest.Guest{second, web} {
		conn = dial(t, address)
		require.NoError(t, ping(conn))
		g.Kill()
		requireReset(t, conn)
		g.Start(t)
	}
	require.NoError(t, ping(dial(t, address)), "the tables survive a restart")

	require.NoError(t, web.OpenSSH(t, "root", nil).Command("ssh", "guest", "printf '127.0.0.1 localhost' >/etc/hosts").Run())
	require.Equal(t, address, addressIn(t, web, port))
	deliver(t, web, guest.Table{})
	hosts, err := web.OpenSSH(t, "root", nil).Command("ssh", "guest", "cat /etc/hosts").Output()
	require.NoError(t, err)
	require.Equal(t, "127.0.0.1 localhost\n", string(hosts))

	taken, err := net.Listen("tcp", address)
	require.NoError(t, err)
	require.Equal(t, []guest.Failure{{Target: "db", Cause: guest.BindFailed, Port: port}}, deliver(t, web, leadingTo(t, second, port)).Failures)
	require.NoError(t, taken.Close())
}

func logIn(t *testing.T, g *testguest.Guest, user string, key ssh.Signer) (*client.Client, error) {
	c, err := client.Dial(t.Context(), client.Config{Endpoint: g.Address, HostKeys: []string{g.HostKey(t)}, User: user, Signer: key})
	if err == nil {
		t.Cleanup(func() { _ = c.Close() })
	}
	return c, err
}

func open(c *client.Client, port int32) (ssh.Channel, error) {
	channel, _, err := c.OpenChannel("port@socialweb.computer", ssh.Marshal(struct{ Port uint32 }{uint32(port)}))
	return channel, err
}

func TestPeerGetsOnlyItsPorts(t *testing.T) {
	t.Parallel()
	db, key, kept, revoked := testguest.Start(t, nil), testguest.NewKey(t), echo(t), echo(t)
	line := string(testguest.Line(key))
	before := deliver(t, db, granting(line, kept, revoked))

	_, err := logIn(t, db, guest.PeerUser, testguest.NewKey(t))
	require.ErrorIs(t, err, client.ErrLogin, "an unlisted key")
	_, err = logIn(t, db, "root", key)
	require.ErrorIs(t, err, client.ErrLogin, "another user")
	c, err := logIn(t, db, guest.PeerUser, key)
	require.NoError(t, err)
	_, err = open(c, echo(t))
	require.ErrorContains(t, err, "prohibited", "an unlisted port")
	_, err = c.NewSession()
	require.ErrorContains(t, err, "prohibited")
	_, err = c.DialPort(t.Context(), int(kept))
	require.Error(t, err, "ordinary forwarding")

	continuing, err := open(c, kept)
	require.NoError(t, err)
	var ending ssh.Channel
	for range 127 {
		ending, err = open(c, revoked)
		require.NoError(t, err)
	}
	_, err = open(c, kept)
	require.ErrorContains(t, err, "resource shortage")

	deliver(t, db, granting(line, kept)) // The flood does not affect the requester.
	testwait.Until(t, "the revoked stream ends", func() error {
		if ping(ending) == nil {
			return errors.New("it still answers")
		}
		return nil
	})
	require.NoError(t, ping(continuing))
	_, err = db.Dial(t).Update(t.Context(), guest.Update{Revision: before.Revision, Table: new(granting(line, revoked))})
	require.ErrorIs(t, err, client.ErrRefused, "an old table")

	again, err := logIn(t, db, guest.PeerUser, key)
	require.NoError(t, err)
	_, err = open(again, revoked)
	require.ErrorContains(t, err, "prohibited")
	require.Error(t, ping(continuing), "a second login ends the first")
	deliver(t, db, guest.Table{})
	_, err = logIn(t, db, guest.PeerUser, key)
	require.ErrorIs(t, err, client.ErrLogin)
}

func TestFenceSuspendsConnectionsAcrossARestart(t *testing.T) {
	t.Parallel()
	g, db, key, port := testguest.Start(t, nil), testguest.Start(t, nil), testguest.NewKey(t), echo(t)
	table := leadingTo(t, db, port)
	table.Grants = granting(string(testguest.Line(key)), port).Grants
	deliver(t, g, table)
	deliver(t, db, granting(g.HostKey(t), port))
	address := addressIn(t, g, port)
	conn := dial(t, address)
	require.NoError(t, ping(conn))

	stream, err := g.Dial(t).Data(t.Context())
	require.NoError(t, err)
	session := transfer.New(stream)
	fence, err := session.Fence(t.Context(), []string{"/srv"})
	require.NoError(t, err)
	requireReset(t, conn)
	resume := table
	resume.Resume = true
	_, err = g.Dial(t).Update(t.Context(), guest.Update{Revision: deliver(t, g, table).Revision, Table: &resume})
	require.ErrorIs(t, err, client.ErrRefused)
	_, err = logIn(t, g, guest.PeerUser, key)
	require.ErrorIs(t, err, client.ErrLogin, "a fenced guest has resumed its connections")
	after, err := session.FenceState(t.Context())
	require.NoError(t, err)
	require.Equal(t, fence, after, "a delivery keeps the fence")

	g.Kill()
	g.Start(t)
	_, err = logIn(t, g, guest.PeerUser, key)
	require.ErrorIs(t, err, client.ErrLogin)
	deliver(t, g, resume)
	_, err = logIn(t, g, guest.PeerUser, key)
	require.NoError(t, err)
	require.NoError(t, ping(dial(t, address)))
}

func TestConnectionToAClosedPortIsEventuallyReset(t *testing.T) {
	t.Parallel()
	const closed = 1
	web, db, local := testguest.Start(t, nil), testguest.Start(t, nil), echo(t)
	table := leadingTo(t, db, local)
	table.Targets[0].Ports[0].Remote = closed
	deliver(t, db, granting(web.HostKey(t), closed))
	deliver(t, web, table)
	requireReset(t, dial(t, addressIn(t, web, local)))
}

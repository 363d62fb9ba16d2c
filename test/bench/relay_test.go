package bench

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/relay"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// relayedMiB is the size of one transfer.
const relayedMiB = 256

var relayed []measure.Row

// relayServer is an sshd that acts as the relay. It has the keepalive timeout from the tutorial and
// the usual limit of 1024 open files.
type relayServer struct {
	user, key string
	// port is where clients log in.
	port int
	// err returns the result of the tunnel's Err method.
	err func() error
}

func startRelay(b *testing.B) *relayServer {
	b.Helper()
	me, err := user.Current()
	require.NoError(b, err)
	if me.Uid == "0" {
		require.NoError(b, os.MkdirAll("/run/sshd", 0o755))
	}
	r := &relayServer{user: me.Username, key: filepath.Join(b.TempDir(), "key"), port: reservePort(b)}
	require.NoError(b, exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", r.key).Run())
	serveAt(b, r.port, "prlimit", "--nofile=1024", "/usr/sbin/sshd", "-D", "-f", "/dev/null", "-h", r.key, "-o", fmt.Sprint("ListenAddress=127.0.0.1:", r.port),
		"-o", "PidFile=none", "-o", "AuthorizedKeysFile="+r.key+".pub", "-o", "StrictModes=no", "-o", "UsePAM=yes", "-o", "ClientAliveInterval=15")
	return r
}

// forward publishes a guest's address with ssh -R.
func (r *relayServer) forward(b *testing.B, port int, guest string) {
	b.Helper()
	serveAt(b, port, "ssh", "-F", "none", "-N", "-i", r.key, "-p", strconv.Itoa(r.port), "-o", "StrictHostKeyChecking=no",
		"-o", "UserKnownHostsFile=/dev/null", "-R", fmt.Sprint(port, ":", guest), "127.0.0.1")
}

// tunnel publishes a guest's address with the relay package.
func (r *relayServer) tunnel(b *testing.B, guest string, ports ...int) {
	b.Helper()
	data, err := os.ReadFile(r.key)
	require.NoError(b, err)
	config := relay.Config{Server: relay.Server{User: r.user, Host: "127.0.0.1", Port: r.port}, FirstPort: ports[0], LastPort: ports[0]}
	config.Target = func(int) string { return guest }
	config.Key, err = relay.ParseKey(data)
	require.NoError(b, err)
	tunnel := relay.New(config, func() ([]int, error) { return ports, nil })
	var running sync.WaitGroup
	running.Go(func() { tunnel.Run(b.Context(), func() {}) })
	b.Cleanup(running.Wait)
	r.err = tunnel.Err
	testwait.Until(b, "the tunnel", tunnel.Err)
}

// BenchmarkRelay compares the relay's tunnel with ssh -R, through the same sshd.
func BenchmarkRelay(b *testing.B) {
	server, ours, theirs, guest := startRelay(b), reservePort(b), reservePort(b), serveTransfers(b)
	server.forward(b, theirs, guest)
	server.tunnel(b, guest, ours)

	for _, direction := range []string{"to", "from"} {
		times := measure.Turns(b, 1, 7, transfer(ours, direction), transfer(theirs, direction))
		row := measure.Row{
			What: fmt.Sprintf("Time to copy %d MiB %s a guest's port", relayedMiB, direction), Ours: times[0].String(), Theirs: "`ssh -R`: " + times[1].String(),
			Ratio: times[0].Median().Seconds() / times[1].Median().Seconds(), Goal: "≤ 1.25 (0.8 of the throughput)", Where: "encryption and copying",
		}
		row.Log(b)
		relayed = append(relayed, row)
	}
}

func reservePort(b *testing.B) int {
	b.Helper()
	address, err := testport.Free()
	require.NoError(b, err)
	return int(netip.MustParseAddrPort(address).Port())
}

// serveAt starts a program, and waits until a port accepts connections.
func serveAt(b *testing.B, port int, program string, args ...string) {
	b.Helper()
	cmd := exec.CommandContext(b.Context(), program, args...)
	require.NoError(b, cmd.Start())
	b.Cleanup(func() { _ = cmd.Wait() }) // the context kills it
	testwait.Until(b, program, func() error {
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		if err == nil {
			err = conn.Close()
		}
		return err
	})
}

// serveTransfers starts a server that simulates a guest. The first byte of a connection selects
// whether the server sends or receives data.
func serveTransfers(b *testing.B) (address string) {
	b.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	b.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			if direction := []byte{0}; readAll(conn, direction) == nil {
				_ = exchange(conn, direction[0] == 'f') // the client reports a failure
			}
			_ = conn.Close()
		}
	}()
	return listener.Addr().String()
}

func readAll(conn net.Conn, buffer []byte) error {
	_, err := io.ReadFull(conn, buffer)
	return err
}

// exchange sends or receives the data of one transfer. The receiver then sends an acknowledgment.
func exchange(conn net.Conn, send bool) error {
	write := func(conn net.Conn, buffer []byte) error {
		_, err := conn.Write(buffer)
		return err
	}
	data, acknowledge, buffer := readAll, write, make([]byte, 1<<20)
	if send {
		data, acknowledge = write, readAll
	}
	for range relayedMiB {
		if err := data(conn, buffer); err != nil {
			return err
		}
	}
	return acknowledge(conn, buffer[:1])
}

func transfer(port int, direction string) measure.Side {
	return measure.Timed(func(context.Context, int) error {
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			return err
		}
		defer conn.Close() //nolint:errcheck // the transfer is acknowledged
		if _, err := conn.Write([]byte(direction[:1])); err != nil {
			return err
		}
		return exchange(conn, direction == "to")
	})
}

func relaySection() *measure.Section {
	return &measure.Section{
		Title: measure.Relay, Rows: relayed,
		Intro: fmt.Sprintf("Measured on %s:\nthe tunnel of `infra-apiserver standalone` through OpenSSH's server on loopback. Both clients use their default cipher.", machine),
	}
}

package supervisor

import (
	"bufio"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	agent "socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// The probe must send its SSH version string first. Otherwise the agent in a cloud image does not
// answer immediately.
func TestProbeSSHIdentifiesItself(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			if line, _ := bufio.NewReader(conn).ReadString('\n'); strings.HasPrefix(line, agent.ClientVersionPrefix) {
				_, _ = io.WriteString(conn, "SSH-2.0-guest\r\n")
			}
			_ = conn.Close()
		}
	}()
	testwait.Until(t, "the guest's greeting", func() error {
		if !probeSSH(t.Context(), listener.Addr().String()) {
			return errors.New("probeSSH received no greeting")
		}
		return nil
	})
}

package peer

import (
	"crypto/sha256"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// hostsMark ends each line that the agent maintains.
const hostsMark = " # infra-guest\n"

// Address returns the loopback address of a target. It stays the same when the target moves, and differs
// between callers that share a network.
func (n *Network) Address(target string) netip.Addr {
	sum := sha256.Sum256(append(n.HostKey.PublicKey().Marshal(), target...))
	return netip.AddrFrom4([4]byte{127, 64 + sum[0]%128, sum[1], 1 + sum[2]%254})
}

// syncHosts changes the file in place, because it is a mount point in a container.
func (n *Network) syncHosts() error {
	old, err := os.ReadFile(n.Hosts)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var missing, kept []string
	for _, target := range n.state.Targets {
		missing = append(missing, n.Address(target.Name).String()+" "+target.Name+guest.PeerDomain+hostsMark)
	}
	for line := range strings.Lines(string(old)) {
		if i := slices.Index(missing, line); i >= 0 {
			missing = slices.Delete(missing, i, i+1)
		} else if strings.HasSuffix(line, hostsMark) {
			continue
		}
		kept = append(kept, line)
	}
	text := strings.Join(kept, "")
	if len(missing) > 0 && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	if text += strings.Join(missing, ""); text == string(old) {
		return nil
	}
	// Appending loses nothing that another program writes at the same time.
	mode := os.O_TRUNC
	if added, ok := strings.CutPrefix(text, string(old)); ok {
		mode, text = os.O_APPEND, added
	}
	f, err := os.OpenFile(n.Hosts, os.O_WRONLY|os.O_CREATE|mode, 0o644) //nolint:gosec // every user reads it
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

package requester

import (
	"fmt"
	"net/netip"
	"strings"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/publicaddr"
)

const privateRemedy = "start the controller with --allow-private-guests (standalone: allowPrivateAddresses) to allow it"

// checkAddress returns the reason why an endpoint's address is unusable, or "". The check matters
// because the address is later passed to ssh on the command line. Host names are not resolved here,
// because the dialer checks the resolved addresses.
func checkAddress(name, address string, allowPrivate bool) string {
	ip, err := netip.ParseAddr(address)
	switch {
	case !compute.IsAddress(address):
		return fmt.Sprintf("%s is at %q, which is neither an IP address nor a host name", name, address)
	case err == nil && !allowPrivate && !publicaddr.Is(ip):
		return fmt.Sprintf("%s is at %s, which isn't a public address: %s", name, ip, privateRemedy)
	}
	return ""
}

// validHostKeys reports whether each key can be used as a line of a known_hosts file.
func validHostKeys(keys []string) bool {
	for _, key := range keys {
		key = strings.TrimRight(key, "\r\n")
		if _, _, options, _, err := ssh.ParseAuthorizedKey([]byte(key)); err != nil || len(options) > 0 || printable.Line(key) != key {
			return false
		}
	}
	return true
}

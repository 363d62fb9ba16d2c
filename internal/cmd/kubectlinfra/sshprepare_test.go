package kubectlinfra

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/client/guestaccess"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The plugin generates OpenSSH settings for each guest. This test uses guests with an IPv4 address,
// an IPv6 address and a DNS name. OpenSSH must read each address back unchanged. A guest's settings
// must apply only to that guest's host name.
func TestGuestSettings(t *testing.T) {
	t.Parallel()
	w := newWorkstation(t)
	d := sshDomain{dir: filepath.Join(w.home, "infra")}
	require.NoError(t, os.MkdirAll(d.guestsDir(), 0o700))
	w.write(t, ".ssh/config", "Include "+includePattern(d.guestsDir(), "*.conf")+"\n")
	long := "front." + strings.Repeat("a", 253) + ".infra"
	for host, address := range map[string]string{"a.infra": "192.0.2.1", "b.infra": "2001:db8::1", long: "guest.invalid."} {
		a, err := guestaccess.NewSSHAccess(&v1alpha1.SSHCertificateRequestStatus{
			User: "root", Endpoint: &v1alpha1.ContractEndpoint{Address: address, Port: 22},
			SSHHostKeys: []string{string(ssh.MarshalAuthorizedKey(testguest.NewKey(t).PublicKey()))},
		})
		require.NoError(t, err)
		require.NoError(t, d.writeGuest(host, a))
		assert.Contains(t, w.run(t, `ssh -TG "$1"`, host), "\nhostname "+address+"\n")
	}

	old := time.Now().Add(-2 * guestFileRetention)
	require.NoError(t, os.Chtimes(d.guestPath([]byte("a.infra"))+".conf", old, old))
	d.prune()
	assert.Contains(t, w.run(t, "ssh -TG a.infra"), "\nhostname a.infra\n")
	assert.Contains(t, w.run(t, "ssh -TG b.infra"), "\nhostname 2001:db8::1\n")
}

func TestParseHostRejectsOtherNames(t *testing.T) {
	for _, host := range []string{"infra", ".infra", ".web.infra", "front..infra", "web.other", "*.infra", "a,b.web.infra", "front.a/b.infra", "a\nb.infra"} {
		_, _, err := sshDomain{dir: "infra"}.parseHost(host)
		assert.ErrorContains(t, err, "is not the name of a guest", "%q", host)
	}
}

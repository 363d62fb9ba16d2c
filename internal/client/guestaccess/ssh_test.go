package guestaccess

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func validAnswer(t *testing.T) *v1alpha1.SSHCertificateRequestStatus {
	t.Helper()
	key := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(testguest.NewKey(t).PublicKey())))
	return &v1alpha1.SSHCertificateRequestStatus{User: "root", Endpoint: &v1alpha1.ContractEndpoint{Address: "guest.invalid", Port: 22}, SSHHostKeys: []string{key}}
}

func TestAccessRejectsTextThatOpenSSHInterprets(t *testing.T) {
	for _, text := range []string{"", "a\nProxyCommand x", "a b", "%h", "${HOME}", "-oProxyCommand=x", `a"`, "a#b", "$(x)", "a@b", "fe80::1%a\nUser b", "a\x1b[2J"} {
		address, user, keys := validAnswer(t), validAnswer(t), validAnswer(t)
		address.Endpoint.Address, user.User, keys.SSHHostKeys = text, text, []string{text}
		for want, answer := range map[string]*v1alpha1.SSHCertificateRequestStatus{"its address": address, "its user": user, "host keys": keys} {
			_, err := NewSSHAccess(answer)
			require.ErrorContains(t, err, want, "%q", text)
			assert.NotContains(t, err.Error(), "\n")
		}
	}
}

func TestKnownHostsContainsOnlyKeys(t *testing.T) {
	answer := validAnswer(t)
	key := answer.SSHHostKeys[0]
	answer.SSHHostKeys = []string{"cert-authority " + key + " comment\n@cert-authority * " + key, "ssh-unknown AAAA"}
	a, err := NewSSHAccess(answer)
	require.NoError(t, err)
	assert.Equal(t, "guest "+key+"\n", string(a.KnownHosts("guest")))
}

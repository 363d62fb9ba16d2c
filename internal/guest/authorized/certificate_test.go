package authorized

import (
	"crypto/ed25519"
	"crypto/rand"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
)

func TestLinesThatAdmitACertificate(t *testing.T) {
	newSigner := func() (ssh.Signer, string) {
		_, key, err := ed25519.GenerateKey(rand.Reader)
		require.NoError(t, err)
		signer, err := ssh.NewSignerFromKey(key)
		require.NoError(t, err)
		return signer, string(ssh.MarshalAuthorizedKey(signer.PublicKey()))
	}
	authority, trusted := newSigner()
	holder, other := newSigner()
	certificate := &ssh.Certificate{Key: holder.PublicKey(), CertType: ssh.UserCert, ValidPrincipals: []string{"app"}, ValidBefore: ssh.CertTimeInfinity}
	certificate.CriticalOptions = map[string]string{forceCommand: "backup"}
	require.NoError(t, certificate.SignCert(rand.Reader, authority))

	for name, c := range map[string]struct {
		line, user string
		want       error
	}{
		"the principal is the user":  {"cert-authority " + trusted, "app", nil},
		"another user":               {"cert-authority " + trusted, "root", ErrRefused},
		"another authority":          {"cert-authority " + other, "app", ErrRefused},
		"a key that is no authority": {trusted, "app", ErrRefused},
		"the same command":           {`cert-authority,command="backup" ` + trusted, "app", nil},
		"another command":            {`cert-authority,command="true" ` + trusted, "app", ErrRefused},
	} {
		lines, problems := Parse(c.line)
		require.Empty(t, problems, name)
		_, err := Check(lines, c.user, certificate, time.Now())
		require.ErrorIs(t, err, c.want, name)
	}
}

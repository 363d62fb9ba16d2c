package installation

import (
	"crypto/x509"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/server/certs/certpair"
)

// Earlier versions issued certificates that were valid for ten years, starting at the current time.
// If the clock was wrong, the validity period was wrong too. EnsurePKI must reissue such
// certificates without breaking existing kubeconfigs.
func TestKubeconfigSurvivesAWrongClock(t *testing.T) {
	for name, begin := range map[string]time.Time{"the clock is early": time.Now().AddDate(3, 0, 0), "the clock is late": time.Now().AddDate(-20, 0, 0)} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			p, err := EnsurePKI(dir)
			require.NoError(t, err)
			limit := func(ca *certpair.Pair, certFile, keyFile string) *certpair.Pair {
				old := loadPair(certFile, keyFile)
				pair, err := certpair.SignKey(ca, old.Key, begin, begin.AddDate(10, 0, 0), *old.Cert)
				require.NoError(t, err)
				data, _, err := pair.Encode()
				require.NoError(t, err)
				require.NoError(t, os.WriteFile(certFile, data, 0o600))
				return pair
			}
			oldCA := limit(nil, p.CACert, dir+"/ca.key")
			oldAdmin := limit(oldCA, p.AdminCert, p.AdminKey)
			limit(oldCA, p.ServerCert, p.ServerKey)

			_, err = EnsurePKI(dir)
			require.NoError(t, err)
			ca, server := loadPair(p.CACert, dir+"/ca.key"), loadPair(p.ServerCert, p.ServerKey)
			verify := func(leaf, root *certpair.Pair, at time.Time) error {
				roots := x509.NewCertPool()
				roots.AddCert(root.Cert)
				_, err := leaf.Cert.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
				return err
			}
			trueTime := begin.AddDate(1, 0, 0)
			require.NoError(t, verify(server, oldCA, trueTime), "the existing kubeconfig must trust the server")
			require.NoError(t, verify(oldAdmin, ca, trueTime), "the server must accept the existing kubeconfig")
			for _, at := range []time.Time{time.Unix(60, 0), time.Now().AddDate(100, 0, 0)} {
				require.NoError(t, verify(server, ca, at))
				require.NoError(t, verify(loadPair(p.AdminCert, p.AdminKey), ca, at))
			}
		})
	}
}

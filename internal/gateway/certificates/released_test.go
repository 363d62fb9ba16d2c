package certificates

import (
	"archive/zip"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// The archive has a certificate that 786b0219 stored, which is valid until 2055. An upgrade must not order all certificates again.
func TestReleasedCertificateIsServed(t *testing.T) {
	w := start(t, 0, "127.0.0.1")
	archive, err := zip.OpenReader("testdata/786b0219.zip")
	require.NoError(t, err)
	defer func() { require.NoError(t, archive.Close()) }()
	authority, err := url.Parse(w.config.Directory)
	require.NoError(t, err)
	require.NoError(t, os.CopyFS(filepath.Join(w.config.Dir, "certificates", "127.0.0.1-"+authority.Port()+"-dir"), archive))
	chain, err := fs.ReadFile(archive, name+"/"+name+".crt")
	require.NoError(t, err)
	w.roots.AppendCertsFromPEM(chain)

	w.manager.Load().SetHosts([]string{name})
	require.Equal(t, 2055, w.awaitCertificate(nil).NotAfter.Year())
	require.Zero(t, w.orders.Load())
}

//go:build linux

package agent

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/authorizedkey"
)

// hostKey returns the guest's permanent host key. It uses the provider's key if one is given, and
// otherwise generates a key on the first start. The public key is stored next to the private key.
func hostKey(state string, given []byte) (ssh.Signer, error) {
	path := filepath.Join(state, guest.HostKeyFile)
	data, err := os.ReadFile(path)
	if given != nil && !bytes.Equal(data, given) {
		data, err = given, atomicfile.Write(path, given, 0o600)
	}
	if errors.Is(err, fs.ErrNotExist) {
		data, err = makeHostKey(path)
	}
	if err != nil {
		return nil, fmt.Errorf("host key: %w", err)
	}
	signer, err := ssh.ParsePrivateKey(data)
	if err != nil {
		return nil, fmt.Errorf("host key %s: %w", path, err)
	}
	// Check the public key at every start, because the guest may have stopped between writing the
	// two files.
	public := ssh.MarshalAuthorizedKey(signer.PublicKey())
	if old, err := os.ReadFile(path + ".pub"); err == nil && bytes.Equal(old, public) {
		return signer, nil
	}
	return signer, atomicfile.Write(path+".pub", public, 0o644)
}

func makeHostKey(path string) ([]byte, error) {
	data, _, err := authorizedkey.Generate()
	if err != nil {
		return nil, err
	}
	return data, atomicfile.Write(path, data, 0o600)
}

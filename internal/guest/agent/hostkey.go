package agent

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// hostKey is the guest's for ever: it is the provider's, or else made once. Its public half
// stands beside it.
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
	// Again, in case the guest ended between the two.
	public := ssh.MarshalAuthorizedKey(signer.PublicKey())
	if old, err := os.ReadFile(path + ".pub"); err == nil && bytes.Equal(old, public) {
		return signer, nil
	}
	return signer, atomicfile.Write(path+".pub", public, 0o644)
}

func makeHostKey(path string) ([]byte, error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	block, err := ssh.MarshalPrivateKey(key, "")
	if err != nil {
		return nil, err
	}
	data := pem.EncodeToMemory(block)
	return data, atomicfile.Write(path, data, 0o600)
}

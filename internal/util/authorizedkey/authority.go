package authorizedkey

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"strings"

	"golang.org/x/crypto/ssh"
)

// Derive derives an SSH certificate authority from a secret, a workspace and an ID. Including the workspace
// prevents one workspace from adopting another workspace's guest.
func Derive(secret []byte, workspace, id string) (ssh.Signer, error) {
	seed, err := hkdf.Key(sha256.New, secret, nil, "ssh authority of "+workspace+"/"+id, ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	return ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(seed))
}

// Find returns the authority that a line trusts, or nil if it derives from none of the secrets.
func Find(line string, secrets [][]byte, workspace, id string) ssh.Signer {
	for _, secret := range secrets {
		signer, err := Derive(secret, workspace, id)
		if err == nil && strings.HasSuffix(line+"\n", " "+string(ssh.MarshalAuthorizedKey(signer.PublicKey()))) {
			return signer
		}
	}
	return nil
}

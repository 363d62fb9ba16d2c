package computecontract

import (
	"context"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"strings"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// AuthoritySecret is the name of the secret from which the SSH authorities of guests are derived.
const AuthoritySecret = "ssh-authority"

var errNoKey = errors.New("the key ring lacks the key of this adopted guest: add it with `kubectl infra recovery-key import`")

// keyRing is an optional extension of the Secrets interface. It also provides the secrets that were
// imported from other installations.
type keyRing interface {
	Ring(ctx context.Context, name string) ([][]byte, error)
}

// CanLogIn reports whether the server can sign certificates that the guest of an adopted
// ComputeContract accepts.
func (r *SSHREST) CanLogIn(ctx context.Context, c *socialweb.ComputeContract) (bool, error) {
	_, err := r.authority(ctx, c)
	if errors.Is(err, errNoKey) {
		return false, nil
	}
	return err == nil, err
}

// authority returns the SSH certificate authority of one contract. An adopted guest still trusts
// the authority of the ComputeContract that originally requested the guest. That authority may be
// derived from any secret in the key ring.
func (r *SSHREST) authority(ctx context.Context, c *socialweb.ComputeContract) (ssh.Signer, error) {
	if c.Status.AuthorityID == "" {
		secret, err := r.secrets.Secret(ctx, AuthoritySecret)
		if err != nil {
			return nil, err
		}
		return deriveAuthority(ctx, secret, string(c.UID))
	}
	ring, ok := r.secrets.(keyRing)
	if !ok || c.Status.Attempt == nil {
		return nil, errNoKey
	}
	secrets, err := ring.Ring(ctx, AuthoritySecret)
	if err != nil {
		return nil, err
	}
	for _, secret := range secrets {
		signer, err := deriveAuthority(ctx, secret, c.Status.AuthorityID)
		if err != nil || strings.HasSuffix(c.Status.Attempt.AuthorizedKey, " "+line(signer.PublicKey())) {
			return signer, err
		}
	}
	return nil, errNoKey
}

// deriveAuthority derives an SSH certificate authority from a secret, an ID and the context's
// workspace. Including the workspace prevents one workspace from adopting another workspace's
// guest.
func deriveAuthority(ctx context.Context, secret []byte, id string) (ssh.Signer, error) {
	workspace, _ := workspaces.From(ctx)
	seed, err := hkdf.Key(sha256.New, secret, nil, "ssh authority of "+workspace+"/"+id, ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	return ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(seed))
}

// Package guestlogin logs in to the guest of a ComputeContract. Each login uses a new key, for which
// the API server signs a short-lived certificate. The controllers share their logins through a [Pool].
package guestlogin

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ErrNoCertificate means that the API server did not sign a login key. The guest is not at fault.
var ErrNoCertificate = errors.New("failed to get an SSH certificate from the API server")

// Login logs in to guests as root.
type Login struct {
	// Contracts reaches the API server that has the ComputeContracts.
	Contracts *framework.Clients
	// Dialer connects to the guests. It decides which addresses are allowed.
	Dialer pdsnet.Dialer
}

// Dial connects to the endpoint in the contract's status, and accepts only the host keys in that
// status. The context limits only the login. An error wraps ErrNoCertificate or comes from
// [client.Dial].
func (l Login) Dial(ctx context.Context, c *v1alpha1.ComputeContract) (*client.Client, error) {
	signer, err := l.key(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoCertificate, err)
	}
	return client.Dial(ctx, client.Config{Endpoint: c.Status.Endpoint, HostKeys: c.Status.SSHHostKeys, Signer: signer, DialContext: l.Dialer.DialContext})
}

// Authority returns the public key of the contract's SSH certificate authority.
func (l Login) Authority(ctx context.Context, c *v1alpha1.ComputeContract) (string, error) {
	answer, err := l.sign(ctx, c, "")
	if err != nil {
		return "", err
	}
	return answer.Status.Authority, nil
}

// key returns a new key with a certificate for the guest.
func (l Login) key(ctx context.Context, c *v1alpha1.ComputeContract) (ssh.Signer, error) {
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	signer, err := ssh.NewSignerFromKey(private)
	if err != nil {
		return nil, err
	}
	answer, err := l.sign(ctx, c, string(ssh.MarshalAuthorizedKey(signer.PublicKey())))
	if err != nil {
		return nil, err
	}
	signed, _, _, _, err := ssh.ParseAuthorizedKey([]byte(answer.Status.Certificate))
	if err != nil {
		return nil, err
	}
	cert, ok := signed.(*ssh.Certificate)
	if !ok {
		return nil, errors.New("the API server did not return an SSH certificate")
	}
	return ssh.NewCertSigner(cert, signer)
}

// sign requests a certificate for a public key. If the key is empty, the result contains only the
// certificate authority's public key.
func (l Login) sign(ctx context.Context, c *v1alpha1.ComputeContract, key string) (*v1alpha1.SSHCertificateRequest, error) {
	api, err := l.Contracts.Socialweb(framework.WorkspaceOf(c))
	if err != nil {
		return nil, err
	}
	answer := &v1alpha1.SSHCertificateRequest{}
	err = api.RESTClient().Post().Resource("computecontracts").Name(c.Name).SubResource("ssh").
		Body(&v1alpha1.SSHCertificateRequest{Spec: v1alpha1.SSHCertificateRequestSpec{PublicKey: key}}).Do(ctx).Into(answer)
	return answer, err
}

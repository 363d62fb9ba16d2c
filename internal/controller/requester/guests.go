package requester

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// guestTimeout limits the duration of one connection to a guest.
	guestTimeout = 20 * time.Second
	// maxLog is the number of bytes that are kept from the end of a guest's log.
	maxLog = 1_000_000
)

// sshGuests implements Guests over SSH. Each connection uses a new key that the API server signs.
type sshGuests struct {
	api     *apiClient
	secrets Secrets
	dialer  pdsnet.Dialer
}

// login connects to the guest of a contract.
func (v sshGuests) login(ctx context.Context, c *v1alpha1.ComputeContract) (*client.Client, error) {
	signer, err := v.key(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoCertificate, err)
	}
	return client.Dial(ctx, client.Config{Endpoint: c.Status.Endpoint, HostKeys: c.Status.SSHHostKeys, Signer: signer, DialContext: v.dialer.DialContext})
}

// Check implements Guests.
func (v sshGuests) Check(ctx context.Context, c *v1alpha1.ComputeContract) error {
	ctx, cancel := context.WithTimeout(ctx, guestTimeout)
	defer cancel()
	g, err := v.login(ctx, c)
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // nothing was written
	_, err = g.Status(ctx)
	return err
}

// Sync implements Guests.
func (v sshGuests) Sync(ctx context.Context, k Key, c *v1alpha1.ComputeContract) (*guest.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, guestTimeout)
	defer cancel()
	var secrets map[string][]byte
	if c.Status.Phase == v1alpha1.ComputeRequesting {
		var err error
		if secrets, err = secretOf(ctx, v.secrets, k.Workspace, c); err != nil {
			return nil, err
		}
	}
	g, err := v.login(ctx, c)
	if err != nil {
		return nil, err
	}
	defer func() { _ = g.Close() }() // every call has completed
	var status *guest.Status
	if adopted(c) {
		status, err = g.Status(ctx)
	} else {
		status, err = g.Configure(ctx, guest.Configuration{
			InstanceID: recovery.KeyOf(c.Status.Attempt), Hostname: hostname(c), UserData: c.Spec.UserData, SSHAuthorizedKeys: c.Spec.SSHAuthorizedKeys,
			Secrets: secrets,
		})
	}
	if err != nil {
		return nil, err
	}
	if !status.Finished() || c.Spec.UserData == "" && !adopted(c) {
		return status, nil
	}
	// Save the log before sending the acknowledgment. If the guest has powered itself off, it is
	// deleted after the acknowledgment.
	if err := v.keepLog(ctx, c, g); err != nil {
		return nil, err
	}
	return status, g.Acknowledge(ctx)
}

// keepLog stores the guest's log with the contract, so that the log outlives the guest.
func (v sshGuests) keepLog(ctx context.Context, c *v1alpha1.ComputeContract, g *client.Client) error {
	reading, cancel := context.WithTimeout(ctx, guestTimeout/2) // leaves time to store the log
	defer cancel()
	kept, err := g.LogTail(reading, maxLog)
	if err != nil {
		return err
	}
	return v.api.keepLog(ctx, c, kept)
}

// key returns a new key with a short-lived certificate for the guest.
func (v sshGuests) key(ctx context.Context, c *v1alpha1.ComputeContract) (ssh.Signer, error) {
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	signer, err := ssh.NewSignerFromKey(private)
	if err != nil {
		return nil, err
	}
	answer, err := v.api.sign(ctx, c, string(ssh.MarshalAuthorizedKey(signer.PublicKey())))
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

// hostname returns spec.vmName, or a name derived from the contract.
func hostname(c *v1alpha1.ComputeContract) string {
	if c.Spec.VMName != "" {
		return c.Spec.VMName
	}
	name := c.Labels[v1alpha1.LabelContract]
	if name == "" {
		name = c.Name
	}
	return strings.TrimRight(name[:min(len(name), 63)], "-.")
}

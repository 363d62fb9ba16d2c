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
	"socialweb.computer/infra-apiserver/internal/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// askTimeout bounds one visit to a guest.
	askTimeout = 20 * time.Second
	// maxLog is how much of a guest's log is kept, in bytes: its end.
	maxLog = 1_000_000
)

// visitor implements Guests by ssh, each time with a key of its own that the API signs.
type visitor struct {
	api     *calls
	secrets Secrets
	dialer  pdsnet.Dialer
}

// login connects to the guest of a contract.
func (v visitor) login(ctx context.Context, c *v1alpha1.ComputeContract) (*client.Client, error) {
	signer, err := v.key(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoCertificate, err)
	}
	return client.Dial(ctx, client.Config{Endpoint: c.Status.Endpoint, HostKeys: c.Status.SSHHostKeys, Signer: signer, DialContext: v.dialer.DialContext})
}

// Check implements Guests.
func (v visitor) Check(ctx context.Context, c *v1alpha1.ComputeContract) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	g, err := v.login(ctx, c)
	if err != nil {
		return err
	}
	defer func() { _ = g.Close() }() // nothing was written
	_, err = g.Status(ctx)
	return err
}

// Ask implements Guests.
func (v visitor) Ask(ctx context.Context, k Key, c *v1alpha1.ComputeContract) (*guest.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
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
	defer func() { _ = g.Close() }() // all was said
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
	// The log first: a guest that has powered itself off goes once this is acknowledged.
	if err := v.keepLog(ctx, c, g); err != nil {
		return nil, err
	}
	return status, g.Acknowledge(ctx)
}

// keepLog of the user data where it outlives the guest.
func (v visitor) keepLog(ctx context.Context, c *v1alpha1.ComputeContract, g *client.Client) error {
	reading, cancel := context.WithTimeout(ctx, askTimeout/2) // leaves time to store the log
	defer cancel()
	kept, err := g.LogTail(reading, maxLog)
	if err != nil {
		return err
	}
	return v.api.keepLog(ctx, c, kept)
}

// key that opens the guest for some minutes.
func (v visitor) key(ctx context.Context, c *v1alpha1.ComputeContract) (ssh.Signer, error) {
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
		return nil, errors.New("the API has signed no certificate")
	}
	return ssh.NewCertSigner(cert, signer)
}

// hostname that the guest gets: the one that was asked for, or that of its contract.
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

package backup

import (
	"context"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// callTimeout limits a login, and a call that transfers no data.
	callTimeout = 20 * time.Second
	// startTimeout limits the start of the data command, which can include the upload of an agent.
	startTimeout = 10 * time.Minute
	// maxPrepareInterval limits the time between two questions about data.prepare.
	maxPrepareInterval = 10 * time.Second
)

// SSHGuests implements Guests with a function that logs in over SSH.
type SSHGuests func(context.Context, *v1alpha1.ComputeContract) (*client.Client, error)

// reporting returns guests that pass each new connection to a function, which reads the agent's report.
func (dial SSHGuests) reporting(read func(context.Context, *v1alpha1.ComputeContract, *client.Client)) SSHGuests {
	return func(ctx context.Context, c *v1alpha1.ComputeContract) (*client.Client, error) {
		conn, err := dial(ctx, c)
		if err == nil && read != nil && c.Spec.DataRole == v1alpha1.DataActive {
			read(ctx, c, conn)
		}
		return conn, err
	}
}

// Open implements Guests.
func (dial SSHGuests) Open(ctx context.Context, c *v1alpha1.ComputeContract) (Guest, error) {
	login, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	conn, err := dial(login, c)
	if err != nil {
		return nil, err
	}
	// The stream outlives this call, so the timeout closes the connection instead of ending ctx.
	late := time.AfterFunc(startTimeout, func() { _ = conn.Close() })
	defer late.Stop()
	if strings.Contains(c.Spec.Prepare, project.Program) {
		// The backups of a Compose project must not depend on this. The guest keeps the runner that it has.
		if err := conn.InstallRunner(ctx); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to install the runner of the Compose project")
		}
	}
	stream, err := conn.Data(ctx)
	if err != nil {
		_ = conn.Close() // the first error is the cause
		return nil, afterLoginError{err}
	}
	return &sshGuest{Session: transfer.New(stream), conn: conn}, nil
}

// afterLoginError is a failure of Open in a guest that has accepted the login.
type afterLoginError struct{ error }

func (e afterLoginError) Unwrap() error { return e.error }

type sshGuest struct {
	*transfer.Session
	conn *client.Client
}

// Phase implements Guest.
func (g *sshGuest) Phase(ctx context.Context) (guest.Phase, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	status, err := g.conn.Status(ctx)
	if err != nil {
		return "", err
	}
	return status.Phase, nil
}

// Prepare implements Guest.
func (g *sshGuest) Prepare(ctx context.Context, script string, secret map[string][]byte) (guest.Preparation, error) {
	if secret != nil {
		call, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		if err := g.conn.SendPreparationSecrets(call, secret); err != nil {
			return guest.Preparation{}, err
		}
	}
	for began := time.Now(); ; {
		call, cancel := context.WithTimeout(ctx, startTimeout)
		result, err := g.conn.Prepare(call, script)
		cancel()
		if err != nil || result.State != guest.Preparing {
			return result, err
		}
		select {
		case <-ctx.Done():
			return result, ctx.Err()
		case <-time.After(min(100*time.Millisecond+time.Since(began)/4, maxPrepareInterval)):
		}
	}
}

// HasSecret implements Guest.
func (g *sshGuest) HasSecret(ctx context.Context, data map[string][]byte) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	settings, err := g.conn.Settings(ctx)
	return err == nil && settings.SecretsDigest == guest.DigestSecrets(data), err
}

// InheritImages implements Guest.
func (g *sshGuest) InheritImages(ctx context.Context, record project.ImageRecord) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return g.conn.InheritImages(ctx, record)
}

// Ports implements Guest.
func (g *sshGuest) Ports(ctx context.Context) (guest.Ports, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return g.conn.Ports(ctx)
}

// UnsavedMounts implements Guest.
func (g *sshGuest) UnsavedMounts(ctx context.Context, paths []string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return g.conn.UnsavedMounts(ctx, paths)
}

// Architecture implements Guest.
func (g *sshGuest) Architecture(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return g.conn.Architecture(ctx)
}

// Close implements Guest.
func (g *sshGuest) Close() error {
	_ = g.Session.Close() // closing the connection also ends the stream
	return g.conn.Close()
}

package kubectlinfra

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// loginAlias is the name of the guest in a login's known_hosts file.
const loginAlias = "guest"

// sshLogin is a temporary directory with a new key, its certificate and the guest's host keys.
type sshLogin struct {
	*access
	dir   string
	files loginFiles
	// created is when the certificate was received.
	created time.Time
	// useAgent makes the user's SSH agent available, which agent forwarding requires.
	useAgent bool
}

// newSSHLogin prepares a login to the guest of a contract. The caller must close it.
func newSSHLogin(ctx context.Context, c *client, g guestRef) (*sshLogin, error) {
	private, public, err := generateKey()
	if err != nil {
		return nil, err
	}
	a, err := c.access(ctx, g, public)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "kubectl-infra-")
	if err != nil {
		return nil, err
	}
	l := &sshLogin{access: a, dir: dir, created: time.Now(), files: loginFiles{
		key: filepath.Join(dir, "key"), certificate: filepath.Join(dir, "key-cert.pub"), knownHosts: filepath.Join(dir, "known_hosts"),
	}}
	err = errors.Join(
		os.WriteFile(l.files.key, private, 0o600),
		os.WriteFile(l.files.certificate, []byte(a.certificate), 0o600),
		os.WriteFile(l.files.knownHosts, a.knownHosts(loginAlias), 0o600),
	)
	if err != nil {
		return nil, errors.Join(err, l.close())
	}
	return l, nil
}

// generateKey returns a new private key in OpenSSH's file format, and its public key.
func generateKey() ([]byte, ssh.PublicKey, error) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	block, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		return nil, nil, err
	}
	key, err := ssh.NewPublicKey(public)
	return pem.EncodeToMemory(block), key, err
}

func (l *sshLogin) close() error { return os.RemoveAll(l.dir) }

// options returns the options for ssh, scp and sftp. The user's own configuration still applies to
// the route, such as ProxyJump. Connections are not shared, because guests can have the same address.
func (l *sshLogin) options() []string {
	settings := append(sshSettings(l.access, loginAlias, l.files), "IdentitiesOnly=yes", "ControlPath=none", "LogLevel=ERROR")
	if !l.useAgent {
		settings = append(settings, "IdentityAgent=none")
	}
	var options []string
	for _, s := range settings {
		options = append(options, "-o", s)
	}
	return options
}

// over returns an error with a remedy if a contract has failed or been released, so that waiting
// for its guest is pointless. Otherwise it returns nil.
func (d *deployment) over(contract string) error {
	phase := d.phaseOf(contract)
	if phase != v1alpha1.ContractPhaseFailed && phase != v1alpha1.ContractPhaseReleased {
		return nil
	}
	if err := d.managedElsewhere(); err != nil {
		return err
	}
	why := ""
	for i := range d.status.Contracts {
		if c := &d.status.Contracts[i]; c.Name == contract && c.Message != "" {
			why = ": " + printable.Line(c.Message)
		}
	}
	renew := fmt.Sprintf("run `kubectl infra stage %s %s`, then request it", d.arg(), contract)
	if hasEnded(d) {
		renew = rerunAdvice
	}
	return fmt.Errorf("contract %s of %s is %s%s; if its host has kept the disk, run `kubectl infra undelete %[5]s %[1]s`; "+
		"to get a new disk, %[6]s", contract, d.plain(), phase, why, d.arg(), renew)
}

// computeContract returns the name of a contract's ComputeContract, or an error that explains why
// the contract has none.
func (d *deployment) computeContract(contract string) (string, error) {
	for i := range d.status.Requests {
		if r := &d.status.Requests[i]; r.Contract == contract {
			return r.ComputeContract, nil
		}
	}
	for _, name := range d.declared() {
		if name == contract {
			return "", cmp.Or(d.managedElsewhere(), d.over(contract),
				fmt.Errorf("contract %s of %s is not requested: kubectl infra request %s %s", contract, d.plain(), d.arg(), contract))
		}
	}
	return "", noSuchContract(d, fmt.Sprintf("%q", contract))
}

// managedElsewhere returns an error if the deployment may have guests that this installation does
// not manage. Advice to stage or request a contract would then be wrong.
func (d *deployment) managedElsewhere() error {
	for _, c := range d.status.Conditions {
		if c.Reason == v1alpha1.ReasonUnknownGuest || c.Reason == v1alpha1.ReasonOtherExecutor {
			return fmt.Errorf("%s: %s", d.plain(), c.Message)
		}
	}
	return nil
}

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
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// connectTimeoutSeconds limits how long OpenSSH waits for a guest to answer.
const connectTimeoutSeconds = 15

// login is a way into the guest of a contract, for some minutes: a key that nobody else has,
// signed by the API, and the host keys that the bidder's receipt had.
type login struct {
	dir      string
	user     string
	endpoint v1alpha1.ContractEndpoint
}

// login to the guest of a contract. The caller must close it.
func (c *client) login(ctx context.Context, d *deployment, contract string) (*login, error) {
	name, err := d.computeContract(contract)
	if err == nil {
		err = d.over(contract)
	}
	if err != nil {
		return nil, err
	}
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	public, err := ssh.NewPublicKey(private.Public())
	if err != nil {
		return nil, err
	}
	answer := &v1alpha1.SSHCertificateRequest{}
	err = c.api.RESTClient().Post().Resource("computecontracts").Name(name).SubResource("ssh").
		Body(&v1alpha1.SSHCertificateRequest{Spec: v1alpha1.SSHCertificateRequestSpec{PublicKey: string(ssh.MarshalAuthorizedKey(public))}}).
		Do(ctx).Into(answer)
	if err != nil {
		return nil, err
	}
	s := &answer.Status
	if s.Endpoint == nil {
		return nil, fmt.Errorf("contract %s of %s has no guest yet: kubectl infra wait %s --for=contract/%s=Deployed", contract, d.plain(), d.arg(), contract)
	}
	dir, err := os.MkdirTemp("", "kubectl-infra-")
	if err != nil {
		return nil, err
	}
	l := &login{dir: dir, user: s.User, endpoint: *s.Endpoint}
	block, err := ssh.MarshalPrivateKey(private, "")
	if err == nil {
		err = errors.Join(
			l.write("key", pem.EncodeToMemory(block)),
			l.write("key-cert.pub", []byte(s.Certificate+"\n")),
			l.write("known_hosts", knownHosts(l.alias(), s.SSHHostKeys)),
		)
	}
	if err != nil {
		return nil, errors.Join(err, l.close())
	}
	return l, nil
}

func (l *login) write(name string, content []byte) error {
	return os.WriteFile(filepath.Join(l.dir, name), content, 0o600)
}

func (l *login) close() error { return os.RemoveAll(l.dir) }

// alias by which the host keys are known: an address and a port may be somebody else's
// tomorrow.
func (*login) alias() string { return "guest" }

func knownHosts(alias string, keys []string) []byte {
	var b strings.Builder
	for _, k := range keys {
		fmt.Fprintln(&b, alias, k)
	}
	return []byte(b.String())
}

// options for ssh, scp and sftp. What a user's own configuration says of the way there
// counts too; of keys it doesn't.
func (l *login) options() []string {
	quoted := func(name string) string { return `"` + filepath.Join(l.dir, name) + `"` }
	return []string{
		"-o", "IdentityFile=" + quoted("key"), "-o", "CertificateFile=" + quoted("key-cert.pub"), "-o", "IdentitiesOnly=yes", "-o", "IdentityAgent=none",
		"-o", "UserKnownHostsFile=" + quoted("known_hosts"), "-o", "GlobalKnownHostsFile=/dev/null", "-o", "HostKeyAlias=" + l.alias(),
		"-o", "StrictHostKeyChecking=yes", "-o", "PreferredAuthentications=publickey", "-o", "User=" + l.user,
		"-o", "Port=" + strconv.Itoa(int(l.endpoint.Port)), "-o", "LogLevel=ERROR",
		// ConnectTimeout also covers the banner, which a frozen guest never sends.
		"-o", "ConnectTimeout=" + strconv.Itoa(connectTimeoutSeconds), "-o", "ServerAliveInterval=15", "-o", "ServerAliveCountMax=4",
	}
}

// over says why a contract has no guest and gets none, whatever one waits; nil: it may.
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
	return fmt.Errorf("contract %s of %s is %s%s; to request it again: kubectl infra stage %s %s, then request it", contract, d.plain(), phase, why, d.arg(), contract)
}

// computeContract is the one that stands for a contract.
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

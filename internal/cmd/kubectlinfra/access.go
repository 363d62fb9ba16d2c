package kubectlinfra

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"
	"k8s.io/apimachinery/pkg/util/validation"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// connectTimeoutSeconds limits how long OpenSSH waits for a guest to answer.
const connectTimeoutSeconds = 15

// userName matches the default user of a guest.
var userName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)

// access contains what OpenSSH requires to log in to a guest. Its values come from the bidder's
// receipt, so newAccess checks that none of them has a special meaning in OpenSSH's files.
type access struct {
	user, address string
	port          int32
	hostKeys      []ssh.PublicKey
	certificate   string
}

// access requests a certificate for key that is valid for the current guest of a contract.
func (c *client) access(ctx context.Context, g guestRef, key ssh.PublicKey) (*access, error) {
	name, err := g.computeContract()
	if err == nil {
		err = g.over()
	}
	if err != nil {
		return nil, err
	}
	if cc, err := c.contract(ctx, name); err == nil && stoppedError(cc) != nil { // a login does not require this read
		return nil, fmt.Errorf("%s: %w", g, stoppedError(cc))
	}
	answer := &v1alpha1.SSHCertificateRequest{}
	err = c.api.RESTClient().Post().Resource("computecontracts").Name(name).SubResource("ssh").
		Body(&v1alpha1.SSHCertificateRequest{Spec: v1alpha1.SSHCertificateRequestSpec{PublicKey: string(ssh.MarshalAuthorizedKey(key))}}).
		Do(ctx).Into(answer)
	if err != nil {
		return nil, err
	}
	if answer.Status.Endpoint == nil {
		return nil, fmt.Errorf("%s has no guest yet: %s", g, g.waitAdvice())
	}
	a, err := newAccess(&answer.Status)
	if err != nil {
		return nil, fmt.Errorf("the guest of %s is unusable: %w; to get another guest: %s", g, err, g.replaceAdvice())
	}
	return a, nil
}

// newAccess validates a response that has an endpoint. The built-in requester also validates
// receipts, but another fulfiller may have written the contract's status.
func newAccess(s *v1alpha1.SSHCertificateRequestStatus) (*access, error) {
	a := &access{user: s.User, address: s.Endpoint.Address, port: s.Endpoint.Port, certificate: s.Certificate + "\n"}
	ip, err := netip.ParseAddr(a.address)
	if ip.Zone() != "" || err != nil && len(validation.IsDNS1123Subdomain(strings.ToLower(strings.TrimSuffix(a.address, ".")))) > 0 {
		return nil, fmt.Errorf("its address %q is neither an IP address nor a host name", a.address)
	}
	if a.port < 1 || a.port > 65535 {
		return nil, fmt.Errorf("its port %d is not between 1 and 65535", a.port)
	}
	if !userName.MatchString(a.user) {
		return nil, fmt.Errorf("its user %q is not a valid user name", a.user)
	}
	for _, line := range s.SSHHostKeys {
		if key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line)); err == nil {
			a.hostKeys = append(a.hostKeys, key)
		}
	}
	if len(a.hostKeys) == 0 {
		return nil, fmt.Errorf("none of its %d host keys is valid", len(s.SSHHostKeys))
	}
	return a, nil
}

// knownHosts returns a known_hosts file that lists the guest's keys under alias. It encodes the
// keys again, which drops any comments, options and extra lines.
func (a *access) knownHosts(alias string) []byte {
	var out []byte
	for _, key := range a.hostKeys {
		out = fmt.Appendf(out, "%s %s", alias, ssh.MarshalAuthorizedKey(key))
	}
	return out
}

// loginFiles are the paths of the files that OpenSSH reads for one login.
type loginFiles struct{ key, certificate, knownHosts string }

// sshSettings returns the ssh_config settings for a login, each as KEYWORD=VALUE. Host keys are
// listed under an alias because the address and port may later belong to another guest.
func sshSettings(a *access, alias string, files loginFiles) []string {
	return []string{
		"Port=" + strconv.Itoa(int(a.port)), "User=" + a.user,
		"IdentityFile=" + configPath(files.key), "CertificateFile=" + configPath(files.certificate),
		"PubkeyAuthentication=yes", "PreferredAuthentications=publickey", "AddKeysToAgent=no",
		"HostKeyAlias=" + alias, "UserKnownHostsFile=" + configPath(files.knownHosts), "GlobalKnownHostsFile=/dev/null",
		"StrictHostKeyChecking=yes", "CheckHostIP=no", "UpdateHostKeys=no", "VerifyHostKeyDNS=no",
		// The guest may run on a stranger's machine, so a default for all hosts must not enable these.
		"ForwardAgent=no", "ForwardX11=no",
		// ConnectTimeout also covers the banner, which a frozen guest never sends.
		"ConnectTimeout=" + strconv.Itoa(connectTimeoutSeconds), "ServerAliveInterval=15", "ServerAliveCountMax=4",
	}
}

// configPath quotes a path for a setting in which OpenSSH expands % tokens.
func configPath(path string) string {
	return `"` + strings.NewReplacer("%", "%%", `"`, `\"`).Replace(path) + `"`
}

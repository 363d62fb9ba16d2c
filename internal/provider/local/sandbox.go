package local

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Image is the only supported image. It consists of the host's own programs.
const Image = "host"

// sandbox is the default Kind. It runs infra-guest with the host's programs.
type sandbox struct {
	agent   string
	tenants []string
}

// Plan implements Kind.
func (s *sandbox) Plan(d *provider.Deployment) (*provider.Plan, error) {
	if !slices.Contains(s.tenants, d.Tenant) {
		return nil, provider.Refuse(provider.CodeTenantRefused, fmt.Errorf("account %s is not allowed to run guests on this provider", d.Tenant))
	}
	if d.Region != "" {
		return nil, provider.Refuse(provider.CodeRegionUnknown, fmt.Errorf("region %q: this provider has no regions", d.Region))
	}
	for i := range d.Spec.Workloads {
		w := &d.Spec.Workloads[i]
		if w.Image != "" && w.Image != Image {
			return nil, provider.Refuse(provider.CodeImageUnknown, fmt.Errorf("image %q: only %q is supported", w.Image, Image))
		}
		if len(w.SecretReferences) > 0 {
			return nil, provider.Refuse(provider.CodeSecretsUnsupported, nil)
		}
	}
	return provider.NewPlan(d), nil
}

// exitRefused is the exit code of infra-guest when the kernel does not allow a sandbox.
const exitRefused = 78

// Check implements Kind.
func (s *sandbox) Check(ctx context.Context) error {
	said, err := exec.CommandContext(ctx, s.agent, "sandbox", "--check").CombinedOutput() //nolint:gosec // the program that was configured
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() == exitRefused {
		return provider.Refuse(provider.CodeSandboxUnavailable, errors.New(strings.TrimSpace(string(said))))
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %s", s.agent, err, said)
	}
	return nil
}

// Prepare implements Kind.
func (*sandbox) Prepare(context.Context, string) error { return nil }

// OwnPorts implements Kind.
func (*sandbox) OwnPorts() bool { return false }

// Files implements Kind.
func (*sandbox) Files(g *Guest) (map[string][]byte, error) {
	meta, err := provider.MetaData(g.PlannedGuest, g.SSHAuthorizedKeys, g.Boot)
	return map[string][]byte{"seed/meta-data": meta}, err
}

// Command implements Kind.
func (s *sandbox) Command(g *Guest) []string {
	return []string{s.agent, "sandbox", "--dir", g.Dir, "--listen", net.JoinHostPort(g.Address, strconv.Itoa(g.SSH)), "--hostname", g.Name}
}

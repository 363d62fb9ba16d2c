package kubectlinfra

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestaccess"
	"socialweb.computer/infra-apiserver/internal/client/remote"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// prepareTimeout limits the API requests of the ssh-prepare command. ssh itself would wait for that
// command forever.
const prepareTimeout = 30 * time.Second

// guestFileRetention is how long a guest's files are kept after their last use. The period is much
// longer than the validity of a certificate, so no connection can still require the files.
const guestFileRetention = time.Hour

// newSSHPrepare returns the hidden command that ssh runs before it connects to a guest. Generated
// configurations contain the command's name and arguments, so these must stay backward compatible.
func newSSHPrepare(f *factory) *cobra.Command {
	return &cobra.Command{
		Use:    "ssh-prepare DIRECTORY HOST",
		Short:  "Write the OpenSSH settings and a new certificate for one guest",
		Hidden: true,
		Args:   cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return sshDomain{dir: args[0]}.prepare(cmd.Context(), f, strings.ToLower(args[1]))
		},
	}
}

// prepare writes the settings, the certificate and the host keys for the guest with the given host
// name.
func (d sshDomain) prepare(ctx context.Context, f *factory, host string) error {
	t, contract, err := d.parseHost(host)
	if err != nil {
		return err
	}
	source, sourceErr := d.source()
	key, keyErr := d.publicKey()
	if err := cmp.Or(sourceErr, keyErr); err != nil {
		return fmt.Errorf("the files in %s are damaged: %w: run kubectl infra ssh-config --domain=%s again", d.dir, err, d.name())
	}
	if err := d.checkRemoteForwards(ctx, source.UserConfig, host[strings.LastIndexByte(host, '.')+1:]); err != nil {
		return err
	}
	deployments, contracts, err := source.connect(f)
	if _, unreachable := errors.AsType[*remote.Error](err); unreachable {
		return err
	} else if err != nil {
		return fmt.Errorf("%w: run kubectl infra ssh-config --domain=%s --overwrite with the right context, and with --file if you used it before", err, d.name())
	}
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	var found *client.Deployment
	err = deployments.ReadOrUseCache(f.warnings, func(c *client.Client) (err error) {
		found, err = c.Deployment(ctx, t)
		return err
	})
	if err != nil {
		return err
	}
	if contract == "" {
		if contract, err = found.OnlyContract(); err != nil {
			return err
		}
	}
	a, err := guestaccess.RequestSSHAccess(ctx, contracts, client.DeclaredGuest{Deployment: found, Contract: contract}, key)
	if err != nil {
		return err
	}
	var proxy []string
	if a.Dial != nil {
		setting, err := proxySetting(a.Endpoint(), source.Deployments.Server)
		if err != nil {
			return err
		}
		proxy = []string{setting, "ProxyUseFdpass=no"}
	}
	return d.locked(func() error {
		d.prune()
		return d.writeGuest(host, a, proxy...)
	})
}

// parseHost parses a host name of the form [CONTRACT.]NAME.DOMAIN. The returned contract is empty
// if the host name omits it.
func (d sshDomain) parseHost(host string) (t client.Target, contract string, err error) {
	t.Kind = client.Infras
	name, ok := strings.CutSuffix(host, "."+d.name())
	if !ok {
		t.Kind = client.EphemeralInfras
		name, ok = strings.CutSuffix(host, "."+ephemeralPrefix+d.name())
	}
	t.Name = name
	if first, rest, found := strings.Cut(name, "."); found {
		contract, t.Name = first, rest
		ok = ok && len(validation.IsDNS1123Label(contract)) == 0
	}
	if !ok || len(validation.IsDNS1123Subdomain(t.Name)) > 0 {
		return client.Target{}, "", fmt.Errorf("%q is not the name of a guest: use CONTRACT.NAME.%s", host, d.name())
	}
	return t, contract, nil
}

// writeGuest writes a guest's files. Other ssh processes may be reading the files, so each file is
// replaced atomically. The guest itself may also be replaced after an ssh process has read its
// settings. That process never gets the new guest's keys, because each guest's certificate and host
// keys have unique file names.
func (d sshDomain) writeGuest(host string, a *guestaccess.SSHAccess, extra ...string) error {
	knownHosts := a.KnownHosts(host)
	prefix := d.guestPath(knownHosts)
	files := loginFiles{key: d.keyFile(), certificate: prefix + "-cert.pub", knownHosts: prefix + ".known_hosts"}
	settings := slices.Concat([]string{"Match originalhost " + host, "Hostname=" + a.Address}, sshSettings(a, host, files, a.Dial != nil), extra)
	if err := errors.Join(atomicfile.Write(files.certificate, []byte(a.Certificate), 0o600), atomicfile.Write(files.knownHosts, knownHosts, 0o600)); err != nil {
		return err
	}
	return atomicfile.Write(d.guestPath([]byte(host))+".conf", []byte(strings.Join(settings, "\n  ")+"\n"), 0o600)
}

// guestPath returns the path, without an extension, of the files for id. It hashes id, because a
// host name can be too long for a file name.
func (d sshDomain) guestPath(id []byte) string {
	sum := sha256.Sum256(id)
	return filepath.Join(d.guestsDir(), hex.EncodeToString(sum[:16]))
}

// prune deletes the files of guests that have not been used recently. These files slow ssh down,
// because it parses the settings of all guests for every connection. Errors are ignored, because a
// failed cleanup must not prevent a login. The next login retries the cleanup.
func (d sshDomain) prune() {
	entries, _ := os.ReadDir(d.guestsDir())
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > guestFileRetention {
			_ = os.Remove(filepath.Join(d.guestsDir(), e.Name()))
		}
	}
}

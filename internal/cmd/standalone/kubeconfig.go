package standalone

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/client/remote"
	"socialweb.computer/infra-apiserver/internal/installation/localserver"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/secretoutput"
)

func (c *cli) newKubeconfig() *cobra.Command {
	return &cobra.Command{
		Use:   "kubeconfig [FILE | -]",
		Short: "Write the kubeconfig again, for example after a change of the port",
		Long: "Write the kubeconfig again, for example after a change of the port. By default, the command writes it to ~/.kube, as setup does. " +
			"Specify - to print it instead. The command never replaces a file that contains anything but this installation's kubeconfig.\n\n" +
			"The kubeconfig grants full access to the API.",
		Example: "  sudo infra-apiserver standalone kubeconfig\n  sudo infra-apiserver standalone kubeconfig infra.kubeconfig",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			config, _, err := c.readConfigForUpdate()
			if err != nil {
				return err
			}
			if err := c.checkCredentialsDir(config); err != nil {
				return err
			}
			content, err := config.kubeconfig()
			if err != nil {
				return err
			}
			var text string
			switch {
			case len(args) == 0:
				text, err = c.copyToHome(content)
			case args[0] == "-":
				text, err = string(content), secretoutput.Protect(cmd.OutOrStdout())
			default:
				text, err = c.copyToFile(content, args[0])
			}
			if err == nil {
				_, err = fmt.Fprint(cmd.OutOrStdout(), text)
			}
			return err
		},
	}
}

// kubeconfig returns a kubeconfig for the configured port.
func (c *Config) kubeconfig() ([]byte, error) {
	pki, err := localserver.EnsurePKI(c.path("pki"))
	if err != nil {
		return nil, err
	}
	return localserver.Kubeconfig("https://"+c.listenAddress(), pki)
}

// installKubeconfig installs a kubeconfig in the data directory, and another for the user who runs
// the command. It returns the advice to print.
func (c *cli) installKubeconfig(config *Config) (advice string) {
	content, err := config.kubeconfig()
	if err == nil {
		err = atomicfile.WritePrivate(config.path(adminKubeconfig), content)
	}
	if err == nil {
		advice, err = c.copyToHome(content)
	}
	if err != nil {
		return fmt.Sprintf("The kubeconfig was not installed (%v). To write it elsewhere, run:\n  %s\n", err, c.command("kubeconfig FILE"))
	}
	return advice
}

// owner is the user who receives a kubeconfig. The IDs are -1 for the current user.
type owner struct {
	home     string
	uid, gid int
}

// invokingUser returns the user who ran sudo, or else the current user. The home directory is empty
// if it is unknown.
func (c *cli) invokingUser() (owner, error) {
	if c.sudoUID == "" || os.Geteuid() != 0 {
		return owner{c.home, -1, -1}, nil
	}
	u, err := user.LookupId(c.sudoUID)
	if err != nil {
		return owner{}, err
	}
	uid, _ := strconv.Atoi(u.Uid)
	gid, _ := strconv.Atoi(u.Gid)
	return owner{u.HomeDir, uid, gid}, nil
}

// copyToHome updates this installation's kubeconfigs in ~/.kube. If there is none, copyToHome
// creates the first of remote.HomeKubeconfigs that does not exist. It returns the advice to print.
func (c *cli) copyToHome(content []byte) (advice string, err error) {
	to, err := c.invokingUser()
	if err != nil {
		return "", err
	}
	// The user controls the symbolic links in the home directory, so root must not follow a link
	// that leads outside that directory.
	root, err := os.OpenRoot(to.home)
	if err != nil {
		return "", fmt.Errorf("home directory %q: %w", to.home, printable.WithoutPath(err))
	}
	defer root.Close() //nolint:errcheck // it only anchors paths
	if err := root.Mkdir(".kube", 0o700); err == nil {
		if err := root.Lchown(".kube", to.uid, to.gid); err != nil {
			return "", err
		}
	}
	var targets, unused []string
	for _, name := range remote.HomeKubeconfigs() {
		if _, err := root.Lstat(name); errors.Is(err, fs.ErrNotExist) {
			unused = append(unused, name)
		} else if belongsTo(content, root, name) {
			targets = append(targets, name)
		}
	}
	if len(targets) == 0 {
		if len(unused) == 0 {
			return "", fmt.Errorf("%s is inaccessible, or other kubeconfigs have all the usual names: specify a file", filepath.Join(to.home, ".kube"))
		}
		targets = unused[:1]
	}
	for _, name := range targets {
		if err := to.replace(root, name, content); err != nil {
			return "", err
		}
	}
	path := filepath.Join(to.home, targets[0])
	if filepath.Base(path) != "config" {
		return fmt.Sprintf("You already have a kubeconfig, so select this service with:\n  export KUBECONFIG=%s\n", shellWord(path)), nil
	}
	return fmt.Sprintf("kubectl and the plugin use the service through %s, unless KUBECONFIG is set.\n", path), nil
}

// copyToFile writes a kubeconfig to a file that is missing, empty or an earlier version of that
// kubeconfig. It returns the advice to print.
func (c *cli) copyToFile(content []byte, path string) (advice string, err error) {
	to, err := c.invokingUser()
	if err != nil {
		return "", err
	}
	if path, err = filepath.Abs(path); err != nil {
		return "", err
	}
	root, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return "", err
	}
	defer root.Close() //nolint:errcheck // it only anchors paths
	name := filepath.Base(path)
	old, _ := root.Lstat(name) // The write reports any error.
	if old != nil && (!old.Mode().IsRegular() || old.Size() > 0 && !belongsTo(content, root, name)) {
		return "", fmt.Errorf("%s exists and is not this installation's kubeconfig: choose another file, or specify - to print the kubeconfig", path)
	}
	if os.Geteuid() == 0 {
		dir, err := root.Stat(".")
		if err != nil {
			return "", err
		}
		if to, err = to.forFile(dir, old); err != nil {
			return "", fmt.Errorf("%s %w", path, err)
		}
	}
	if err := to.replace(root, name, content); err != nil {
		return "", fmt.Errorf("writing %s: %w", path, printable.WithoutPath(err))
	}
	return fmt.Sprintf("Saved the kubeconfig. Select it with:\n  export KUBECONFIG=%s\n", shellWord(path)), nil
}

// forFile returns the owner of a kubeconfig that root writes for o. An existing file keeps its owner.
// A new file, for which old is nil, belongs to o only if o owns the directory.
func (o owner) forFile(dir, old fs.FileInfo) (owner, error) {
	if old == nil {
		if uid, _ := ownerOf(dir); uid == o.uid {
			return o, nil
		}
		return owner{uid: -1, gid: -1}, nil
	}
	// In a directory such as /tmp, anyone could create the file in advance to obtain the kubeconfig.
	uid, gid := ownerOf(old)
	if uid != 0 && uid != o.uid && dir.Mode()&0o002 != 0 {
		return owner{}, errors.New("belongs to another user, and anyone can write to its directory: choose another file")
	}
	return owner{uid: uid, gid: gid}, nil
}

// belongsTo reports whether a regular file contains only a kubeconfig of the installation that own
// describes. The certificate authority identifies the installation.
func belongsTo(own []byte, root *os.Root, name string) bool {
	if info, err := root.Lstat(name); err != nil || !info.Mode().IsRegular() {
		return false
	}
	data, err := root.ReadFile(name)
	authority := soleAuthority(data)
	return err == nil && len(authority) > 0 && bytes.Equal(authority, soleAuthority(own))
}

// soleAuthority returns the certificate authority of a kubeconfig that has one cluster, one user
// and one context. For any other file, it returns nil.
func soleAuthority(kubeconfig []byte) []byte {
	if c, err := clientcmd.Load(kubeconfig); err == nil && len(c.Clusters) == 1 && len(c.AuthInfos) == 1 && len(c.Contexts) == 1 {
		for _, cluster := range c.Clusters {
			return cluster.CertificateAuthorityData
		}
	}
	return nil
}

// replace atomically writes a file that only the owner can read.
func (o owner) replace(root *os.Root, name string, content []byte) error {
	temporary := name + ".new-" + strconv.Itoa(os.Getpid())
	f, err := root.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer root.Remove(temporary) //nolint:errcheck // it has usually been renamed
	_, err = f.Write(content)
	if err := errors.Join(err, f.Chown(o.uid, o.gid), f.Close()); err != nil {
		return err
	}
	return root.Rename(temporary, name)
}

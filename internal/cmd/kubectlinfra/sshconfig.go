package kubectlinfra

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// newSSHConfig returns `kubectl infra ssh-config`.
func newSSHConfig(f *factory, s Streams) *cobra.Command {
	var file, name string
	var overwrite, remove bool
	cmd := &cobra.Command{
		Use:   "ssh-config",
		Short: "Configure ssh, scp, rsync, git and Ansible to reach guests by name",
		Long: "Configure OpenSSH, and the programs that use it, to reach guests by name. The guest of an Infra is named " +
			"CONTRACT.NAME.infra, and the guest of an EphemeralInfra CONTRACT.NAME.ephemeral-infra.\n\n" +
			"The command adds one Include line to ~/.ssh/config, and keeps its own files in the directory kubectl-infra next to it. " +
			"Before each connection, ssh calls the plugin to get the guest's address, its host keys and a new certificate, so the " +
			"names also work for guests that are created or replaced later.\n\n" +
			"The names always refer to the context and workspace that are selected when you run this command.",
		Example: "  kubectl infra ssh-config\n  ssh front.web.infra\n\n" +
			"  kubectl infra ssh-config --context=staging --domain=staging\n  rsync -a site/ app@front.web.staging:site/",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(validation.IsDNS1123Label(name)) > 0 || strings.HasPrefix(name, ephemeralPrefix) {
				return usage(cmd, "invalid --domain %q: use at most 63 lowercase letters, digits and hyphens, and do not start with %q", name, ephemeralPrefix)
			}
			if file == "-" {
				return usage(cmd, "invalid --file -: the command edits the configuration in place, so specify a file")
			}
			path, err := sshConfigPath(file)
			if err != nil {
				return err
			}
			d := sshDomain{dir: filepath.Join(filepath.Dir(path), "kubectl-infra", name)}
			if remove {
				if err := d.uninstall(path); err != nil {
					return err
				}
				_, err = fmt.Fprintf(s.Out, "Removed the domain %s from %s.\n", name, path)
				return err
			}
			source, err := f.pin()
			if err != nil {
				return err
			}
			if file != "" {
				source.UserConfig = path
			}
			// The file may not exist yet. Each connection repeats the check, and fails if it cannot read the settings.
			if err := d.checkRemoteForwards(cmd.Context(), source.UserConfig, name); err != nil && !errors.Is(err, errSSHSettings) {
				return err
			}
			if err := d.install(path, source, overwrite); err != nil {
				return err
			}
			option := ""
			if file != "" {
				option = "-F " + printable.ShellQuote(path) + " "
			}
			_, err = fmt.Fprintf(s.Out, "Configured %s for the guests of %s.\nTo log in, run: ssh %sCONTRACT.NAME.%s\n", path, source.Deployments, option, name)
			return err
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	cmd.Flags().StringVar(&name, "domain", "infra", "The last part of the guests' names. Use a different domain for each cluster or workspace.")
	cmd.Flags().StringVar(&file, "file", "", "The OpenSSH configuration file to add the Include line to, instead of ~/.ssh/config.")
	cmd.Flags().BoolVar(&overwrite, "overwrite", false, "Reuse a domain that refers to a different cluster or workspace.")
	cmd.Flags().BoolVar(&remove, "remove", false, "Remove the domain's Include line and files.")
	return cmd
}

// sshConfigPath returns the absolute path of the user's configuration, given the value of --file.
func sshConfigPath(file string) (string, error) {
	if file == "" {
		file = "~/.ssh/config"
	}
	// Shells do not expand the tilde in --file=~/path.
	if rest, ok := strings.CutPrefix(file, "~/"); ok {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fmt.Errorf("%w: specify an absolute path with --file", err)
		}
		file = filepath.Join(home, rest)
	}
	file, err := filepath.Abs(file)
	if err != nil {
		return "", err
	}
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() {
		return "", fmt.Errorf("%s is not a regular file: specify an OpenSSH configuration file with --file", file)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return file, checkConfigurable(file)
}

// pluginPath returns the path of this program, preferably as found through $PATH. Package managers
// put a symbolic link on $PATH. The link's path stays the same after an upgrade, whereas its target
// changes with every version.
func pluginPath() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	if linked, err := exec.LookPath("kubectl-infra"); err == nil {
		a, errA := os.Stat(self)
		b, errB := os.Stat(linked)
		if errA == nil && errB == nil && os.SameFile(a, b) {
			return filepath.Abs(linked)
		}
	}
	return self, nil
}

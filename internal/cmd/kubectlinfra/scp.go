package kubectlinfra

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestaccess"
	"socialweb.computer/infra-apiserver/internal/model/view"
)

// newSCP returns `kubectl infra scp`.
func newSCP(f *factory, s Streams) *cobra.Command {
	var recursive, preserve bool
	cmd := &cobra.Command{
		Use:   "scp SOURCE... TARGET",
		Short: "Copy files to and from a contract's guest",
		Long: "Copy files to and from a contract's guest, using OpenSSH's scp. Specify a file in the guest as " +
			"[USER@]NAME:PATH, with a name that `kubectl infra list` shows, or as cc/NAME:PATH for a ComputeContract. Put ./ before the name of a " +
			"local file that contains a colon.",
		Example: "  kubectl infra scp site.tar dev:/root/\n  kubectl infra scp -r web/front:/var/log .",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			qualified := slices.ContainsFunc(args, func(arg string) bool {
				_, _, isGuest := cutGuest(arg, false)
				return isGuest
			})
			guest := ""
			for i, arg := range args {
				// If one argument has the longer form NAME/CONTRACT:PATH, the source a:b can be a local file.
				_, err := os.Lstat(arg)
				localSource := qualified && i < len(args)-1 && err == nil
				of, path, isGuest := cutGuest(arg, !localSource)
				switch {
				case !isGuest:
					continue
				case guest != "" && guest != of:
					return usage(cmd, "%s and %s are different guests: copy the files to this machine first, or put ./ before the name of a local file", guest, of)
				}
				guest, args[i] = of, path
			}
			if guest == "" {
				return usage(cmd, "no argument refers to a guest: use NAME:PATH or NAME/CONTRACT:PATH")
			}
			target, err := f.scpGuest(cmd.Context(), guest)
			if err != nil {
				return err
			}
			return f.withLogin(cmd.Context(), target, func(l *sshLogin) error {
				options := l.options()
				for flag, set := range map[string]bool{"-r": recursive, "-p": preserve} {
					if set {
						options = append(options, flag)
					}
				}
				for i, arg := range args {
					if path, ok := strings.CutPrefix(arg, guestMark); ok {
						args[i] = bracketed(l.Address) + ":" + path
					} else {
						args[i] = localOperand(arg, filepath.VolumeName(arg))
					}
				}
				return s.raw().run(cmd.Context(), "scp", slices.Concat(options, []string{"--"}, args))
			})
		},
	}
	cmd.Flags().BoolVarP(&recursive, "recursive", "r", false, "Copy directories recursively.")
	cmd.Flags().BoolVarP(&preserve, "preserve", "p", false, "Preserve file times and modes.")
	return cmd
}

// localOperand returns a local path in a form that scp does not read as HOST:PATH. The volume is
// the path's drive or share on Windows, which scp recognizes by itself.
func localOperand(path, volume string) string {
	if volume != "" || strings.HasPrefix(path, "/") || !strings.Contains(path, ":") {
		return path
	}
	return "./" + path
}

// guestMark is a prefix that marks an argument as a path in the guest. No file name can contain it.
const guestMark = "\x00"

// cutGuest splits NAME/CONTRACT:PATH into the guest and the path. It prefixes the path with
// guestMark. If bare is true, it also accepts NAME:PATH.
func cutGuest(arg string, bare bool) (guest, path string, ok bool) {
	guest, path, ok = strings.Cut(arg, ":")
	_, name := guestaccess.CutUser(guest)
	isName := bare && filepath.VolumeName(arg) == "" && len(validation.IsDNS1123Subdomain(name)) == 0
	if !ok || strings.HasPrefix(guest, ".") || strings.HasPrefix(guest, "/") || !strings.Contains(guest, "/") && !isName {
		return "", "", false
	}
	return guest, guestMark + path, true
}

// scpGuest converts the guest part of an scp argument to the arguments of `kubectl infra ssh`. The
// form TYPE/NAME usually means an object. However, if a deployment named like the type has a
// contract named NAME, that contract takes precedence.
func (f *factory) scpGuest(ctx context.Context, guest string) ([]string, error) {
	declared := strings.Split(guest, "/")
	if len(declared) != 2 || !view.IsType(declared[0]) {
		return []string{guest}, nil
	}
	c, r, err := f.open(declared[0])
	if err != nil {
		return nil, err
	}
	var declares bool
	err = c.ReadOrUseCache(io.Discard, func(c *client.Client) error { // The login prints the warning.
		d, err := c.Deployment(ctx, r.Target)
		if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
			return nil
		}
		declares = err == nil && slices.Contains(d.ContractNames(), declared[1])
		return err
	})
	if declares {
		return declared, nil
	}
	return []string{guest}, err
}

// bracketed encloses an IPv6 address in brackets, as scp and sftp require.
func bracketed(address string) string {
	if strings.Contains(address, ":") {
		return "[" + address + "]"
	}
	return address
}

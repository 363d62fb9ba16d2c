package kubectlinfra

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/client"
)

// newSCP returns `kubectl infra scp`.
func newSCP(f *factory, s Streams) *cobra.Command {
	var recursive, preserve bool
	cmd := &cobra.Command{
		Use:   "scp SOURCE... TARGET",
		Short: "Copy files to and from a contract's guest",
		Long: "Copy files to and from a contract's guest, using OpenSSH's scp. Specify a file in the guest as " +
			"NAME/CONTRACT:PATH, einf/NAME/CONTRACT:PATH or, for a ComputeContract, cc/NAME:PATH.",
		Example: "  kubectl infra scp site.tar web/front:/root/\n  kubectl infra scp -r web/front:/var/log .",
		Args:    cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			guest := ""
			for i, arg := range args {
				of, path, isGuest := cutGuest(arg)
				switch {
				case !isGuest:
					continue
				case guest != "" && guest != of:
					return usage(cmd, "%s and %s are different guests: copy the files to this machine first", guest, of)
				}
				guest, args[i] = of, path
			}
			if guest == "" {
				return usage(cmd, "no argument refers to a guest: use NAME/CONTRACT:PATH")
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
					} else if strings.Contains(arg, ":") && !strings.HasPrefix(arg, "/") {
						args[i] = "./" + arg // Otherwise scp treats the text before the colon as a host.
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

// guestMark is a prefix that marks an argument as a path in the guest. No file name can contain it.
const guestMark = "\x00"

// cutGuest splits NAME/CONTRACT:PATH into the guest and the path. It prefixes the path with
// guestMark.
func cutGuest(arg string) (guest, path string, ok bool) {
	guest, path, ok = strings.Cut(arg, ":")
	if !ok || strings.HasPrefix(guest, ".") || strings.HasPrefix(guest, "/") || !strings.Contains(guest, "/") {
		return "", "", false
	}
	return guest, guestMark + path, true
}

// scpGuest converts the guest part of an scp argument to the arguments of `kubectl infra ssh`. The
// form cc/NAME usually means a ComputeContract. However, if a deployment named "cc" has a contract
// named NAME, that contract takes precedence.
func (f *factory) scpGuest(ctx context.Context, guest string) ([]string, error) {
	at := strings.LastIndexByte(guest, '/')
	declared := []string{guest[:at], guest[at+1:]}
	if !client.ComputeContracts.Matches(declared[0]) {
		return declared, nil
	}
	c, t, err := f.open(declared[0])
	if err != nil {
		return nil, err
	}
	switch d, err := c.Deployment(ctx, t); {
	case err == nil && slices.Contains(d.ContractNames(), declared[1]):
		return declared, nil
	case err == nil, apierrors.IsNotFound(err), apierrors.IsForbidden(err):
		return []string{guest}, nil
	default:
		return nil, err
	}
}

// bracketed encloses an IPv6 address in brackets, as scp and sftp require.
func bracketed(address string) string {
	if strings.Contains(address, ":") {
		return "[" + address + "]"
	}
	return address
}

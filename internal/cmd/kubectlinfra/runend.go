package kubectlinfra

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// explainKept prints how to reconnect to a guest that was not released, and how to end that guest.
// It prints this even with --quiet.
func (r *runSession) explainKept(flags *pflag.FlagSet) {
	r.progress.show("")
	fmt.Fprintf(r.Err, "The guest is kept until %s.\n  To return to it: kubectl infra ssh %s%s%s\n  To end it now:   %s\n",
		r.expiry().Format("2006-01-02 15:04:05 MST"), r.target.Arg(), repeatFlags(flags, serverFlags...),
		repeatFlags(flags, "contracts-kubeconfig"), r.deleteCommand(flags))
}

func (r *runSession) deleteCommand(flags *pflag.FlagSet) string {
	return "kubectl infra delete " + r.target.Arg() + repeatFlags(flags, serverFlags...)
}

// release deletes the deployment. If the deployment is known to exist, release retries during an outage.
func (r *runSession) release(ctx context.Context, flags *pflag.FlagSet, created bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	switch err := provision.DeleteTemporary(ctx, r.client, r.target.Name, created); {
	case err == nil:
		r.progress.show("Releasing the guest")
	case created && !apierrors.IsNotFound(err):
		fmt.Fprintf(r.Err, "Warning: failed to release the guest, so it runs until its deadline: run %s (%v)\n", r.deleteCommand(flags), err)
	}
}

// serverFlags lists the kubectl flags that select a server and an identity. It omits the flags
// whose values are secret.
var serverFlags = []string{
	"kubeconfig", "context", "cluster", "user", "server", "certificate-authority", "tls-server-name", "insecure-skip-tls-verify",
	"client-certificate", "client-key", "as", "as-uid", "as-group",
}

// repeatFlags returns the named flags that were set, as text to append to a command line.
func repeatFlags(flags *pflag.FlagSet, names ...string) string {
	var text strings.Builder
	flags.Visit(func(f *pflag.Flag) {
		if !slices.Contains(names, f.Name) {
			return
		}
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			text.WriteString(" --" + f.Name + "=" + printable.ShellQuote(value))
		}
	})
	return text.String()
}

package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
)

// expiry returns the time at which the guest's lifetime ends. The result has no monotonic clock
// reading, because the monotonic clock stops while this machine sleeps.
func (r *runSession) expiry() time.Time { return r.progress.started.Round(0).Add(r.options.ttl) }

func (r *runSession) lifetime() string { return duration.HumanDuration(r.options.ttl) }

// explainKept prints how to return to the guest and how to end it, even with --quiet.
func (r *runSession) explainKept(flags *pflag.FlagSet) {
	r.progress.show("")
	fmt.Fprintf(r.Err, "The guest is kept until %s (--ttl %s).\n  To return to it: kubectl infra ssh %s%s%s\n  To end it now:   %s\n",
		r.expiry().Format("2006-01-02 15:04:05 MST"), r.lifetime(), r.target.arg(), repeatFlags(flags, serverFlags...),
		repeatFlags(flags, "contracts-kubeconfig"), r.deleteCommand(flags))
}

func (r *runSession) deleteCommand(flags *pflag.FlagSet) string {
	return "kubectl delete " + r.target.arg() + repeatFlags(flags, serverFlags...)
}

// release deletes the deployment. If the deployment is known to exist, release retries during an outage.
func (r *runSession) release(ctx context.Context, flags *pflag.FlagSet, created bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	switch err := r.client.deleteTemporary(ctx, r.target.name, created); {
	case err == nil:
		r.progress.show("Releasing the guest")
	case created && !apierrors.IsNotFound(err):
		fmt.Fprintf(r.Err, "Warning: failed to release the guest, so it runs until its deadline: run %s (%v)\n", r.deleteCommand(flags), err)
	}
}

// isOutage reports whether a request has failed because the API server is unreachable, starting or overloaded.
func isOutage(err error) bool {
	if status := apierrors.APIStatus(nil); errors.As(err, &status) {
		return status.Status().Code >= http.StatusInternalServerError || apierrors.IsTooManyRequests(err)
	}
	_, failed := errors.AsType[*url.Error](err)
	return failed || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, io.ErrUnexpectedEOF)
}

// serverFlags are kubectl's flags that select a server and an identity, except those that contain a secret.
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
			text.WriteString(" --" + f.Name + "=" + shellQuote(value))
		}
	})
	return text.String()
}

// deleteTemporary deletes a temporary deployment, which releases its guest. If retryOutage is true,
// it retries during an outage until ctx is canceled.
func (c *client) deleteTemporary(ctx context.Context, name string, retryOutage bool) (err error) {
	_ = wait.PollUntilContextCancel(ctx, time.Second, true, func(ctx context.Context) (bool, error) {
		// Ending the guest is the purpose of this request, so the server's warning about it is not shown.
		err = c.api.RESTClient().Delete().Resource("ephemeralinfras").Name(name).WarningHandler(rest.NoWarnings{}).Do(ctx).Error()
		return !retryOutage || !isOutage(err), nil
	})
	return err
}

package kubectlinfra

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/remote"
)

const (
	startAdvice = "  For a standalone service, run: sudo systemctl start infra-apiserver (without root: systemctl --user start infra-apiserver)\n" +
		"  For the dev server, run in the source directory: make run (or run-cluster, or run-kcp)"
	kubeconfigAdvice = "Set KUBECONFIG, --kubeconfig or --context to select an installation of infra-apiserver.\n" +
		"  For a standalone service, run: sudo infra-apiserver standalone kubeconfig (omit sudo if you set it up without root)\n" +
		"  To install a standalone service, run: infra-apiserver standalone setup --help\n" +
		"  For the dev server of `make run`, run in the source directory: export KUBECONFIG=$PWD/.infra/admin.kubeconfig"
)

// exit is an error that sets the plugin's exit code.
type exit struct {
	code int
	// err is the error to print. If it is nil, the plugin exits without a message.
	err error
	// killed is true if the code comes from a child process that was killed by a signal.
	killed bool
}

// Error implements error.
func (e *exit) Error() string {
	if e.err == nil {
		return ""
	}
	return e.err.Error()
}

// Unwrap returns the cause.
func (e *exit) Unwrap() error { return e.err }

// messageAndExitCode returns the message and the exit code for an error. The message is formatted as kubectl
// would format it.
func messageAndExitCode(err error) (string, int) {
	if e, ok := errors.AsType[*exit](err); ok {
		if e.err == nil {
			return "", e.code
		}
		return errorMessage(e.err), e.code
	}
	return errorMessage(err), 1
}

func errorMessage(err error) string {
	var status apierrors.APIStatus
	var dial *url.Error
	var step *remote.Error
	switch {
	case errors.As(err, &dial) && errors.As(dial, &step): // The URL is a placeholder.
		return "error: " + step.Error()
	case client.IsNotServed(err):
		return fmt.Sprintf("error: the cluster that the kubeconfig selects does not serve this API: %v\n%s", err, kubeconfigAdvice)
	case clientcmd.IsEmptyConfig(err):
		return "error: no kubeconfig selects a server\n" + kubeconfigAdvice
	case apierrors.IsServiceUnavailable(err) && apierrors.IsUnexpectedServerError(err):
		return fmt.Sprintf("Error from server (ServiceUnavailable): %v\n"+
			"The service infra-apiserver does not answer. In a cluster, run: kubectl describe apiservice v1alpha1.socialweb.computer", err)
	case errors.As(err, &status):
		return statusMessage(err, status.Status())
	case clientcmd.IsConfigurationInvalid(err):
		return "Error in configuration: " + err.Error()
	case errors.As(err, &dial):
		if strings.Contains(dial.Err.Error(), "connection refused") || strings.Contains(dial.Err.Error(), "actively refused") {
			host := dial.URL
			if u, err := url.Parse(dial.URL); err == nil {
				host = u.Host
			}
			if strings.Contains(dial.URL, "/apis/") { // Other URLs belong to a PDS or a directory.
				return fmt.Sprintf("The connection to the server %s was refused: the service is not running, or the kubeconfig has the wrong address.\n%s",
					host, startAdvice)
			}
			return fmt.Sprintf("The connection to the server %s was refused - did you specify the right host or port?", host)
		}
		return "Unable to connect to the server: " + dial.Err.Error()
	case strings.HasPrefix(err.Error(), "error: "):
		return err.Error()
	}
	return "error: " + err.Error()
}

func statusMessage(err error, s metav1.Status) string {
	switch {
	case s.Reason == metav1.StatusReasonInvalid && s.Details != nil && len(s.Details.Causes) > 0:
		head := fmt.Sprintf("The %s %q is invalid: ", s.Details.Kind, s.Details.Name)
		if c := s.Details.Causes; len(c) == 1 {
			return head + c[0].Field + ": " + c[0].Message
		}
		var lines strings.Builder
		lines.WriteString(head)
		for _, c := range s.Details.Causes {
			fmt.Fprintf(&lines, "\n* %s: %s", c.Field, c.Message)
		}
		return lines.String()
	case s.Reason == metav1.StatusReasonUnauthorized:
		return fmt.Sprintf("error: You must be logged in to the server (%s)", s.Message)
	case s.Reason != "":
		return fmt.Sprintf("Error from server (%s): %s", s.Reason, err)
	}
	return "Error from server: " + err.Error()
}

// errSSHSettings means that ssh -G has failed.
var errSSHSettings = errors.New("the settings of OpenSSH cannot be read")

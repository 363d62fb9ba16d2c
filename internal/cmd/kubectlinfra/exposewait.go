package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// namePollInterval is the pause between two visits of a new name.
const namePollInterval = 500 * time.Millisecond

// reach tells how far a visit of a name has come.
type reach int

const (
	reachedNothing     reach = iota // The name has no address, its port is closed, or it leads elsewhere.
	reachedLoop                     // A proxy in front asks the gateway over HTTP, and passes on its redirect to HTTPS.
	reachedPort                     // The handshake has failed, as it does without a certificate.
	reachedGateway                  // The gateway could not reach the service.
	reachedServiceLoop              // The service answers only with redirects.
	reachedService
)

// visitResult is the outcome of one request. Its error is nil only for reachedService.
type visitResult struct {
	reach
	err error
}

// readRepos returns nothing if the user may not read accounts, which the editing of routes does not require.
func readRepos(ctx context.Context, c *client.Client) ([]v1alpha1.AtprotoRepo, error) {
	list, err := c.FailFast().API.AtprotoRepos().List(ctx, metav1.ListOptions{})
	if apierrors.IsForbidden(err) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("the state of the certificates is unknown: %w", err)
	}
	return list.Items, nil
}

// awaitNames waits until the routes answer over HTTPS, if the gateway obtains its own certificates. The names share one
// timeout. The result has one error or nil for each route.
func (o *exposeOptions) awaitNames(ctx context.Context, c *client.Client, exposed []exposure) []error {
	errs := make([]error, len(exposed))
	if o.timeout <= 0 {
		return errs
	}
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	repos, err := readRepos(ctx, c)
	if !view.ObtainsCertificates(repos) {
		return slices.Repeat([]error{err}, len(exposed))
	}
	var waiting sync.WaitGroup
	for i, e := range exposed {
		fmt.Fprintf(o.Err, "Waiting until %s answers.\n", e.Host)
		waiting.Go(func() { errs[i] = o.awaitName(ctx, c, e, view.CertificateFailure(repos, e.Host)) })
	}
	waiting.Wait()
	for i, e := range exposed {
		if errs[i] == nil {
			fmt.Fprintf(o.Err, "%s answers over HTTPS.\n", e.Host)
		}
	}
	return errs
}

func (o *exposeOptions) awaitName(ctx context.Context, c *client.Client, e exposure, earlier *v1alpha1.CertificateFailure) error {
	_, token, _ := strings.Cut(e.address, "?token=")
	w := nameWait{host: e.Host, earlier: earlier}
	err := wait.PollUntilContextCancel(ctx, namePollInterval, true, func(ctx context.Context) (bool, error) {
		visit := visitName(ctx, e.URL, token)
		repos, _ := readRepos(ctx, c) // In an outage, the visit alone decides.
		return ctx.Err() == nil && w.observe(visit, view.CertificateFailure(repos, e.Host), o.Clock.Now()), nil
	})
	if w.cause == nil && err != nil {
		return fmt.Errorf("%s has not answered: to see why, run: kubectl infra status (%w)", e.Host, err)
	}
	return w.cause
}

// nameWait decides when the wait for a name is over.
type nameWait struct {
	host string
	// earlier is the failure that the gateway reported at the start. The user may have removed its cause since.
	earlier *v1alpha1.CertificateFailure
	// cause explains why the name did not answer at the last visit.
	cause error
}

// observe reports whether further waiting is useless.
func (w *nameWait) observe(visit visitResult, failure *v1alpha1.CertificateFailure, now time.Time) bool {
	pending := failure != nil && failure.Reason == v1alpha1.ReasonCertificatePending
	switch {
	case visit.reach == reachedService:
		w.cause = nil
		return !pending // The next command must not show a problem.
	case visit.reach == reachedGateway:
		w.cause = fmt.Errorf("the service behind %s does not answer (%w): check the port. For a Compose project, it is the first number in an entry of ports", w.host, visit.err)
		return true
	case visit.reach == reachedLoop:
		w.cause = fmt.Errorf("%s redirects to itself, because a proxy in front connects to port 80 instead of 443: "+
			"at Cloudflare, set the SSL/TLS mode to Full (strict), or turn off the proxy in the DNS record", w.host)
		return true
	case visit.reach == reachedServiceLoop:
		w.cause = fmt.Errorf("the service behind %s redirects in a loop: the gateway provides HTTPS and sends plain HTTP to the service, "+
			"so turn off the service's own redirect to HTTPS, or make it trust the header X-Forwarded-Proto. "+
			"In Traefik, move the routers to the HTTP entry point, remove its redirections, and set its forwardedHeaders.trustedIPs", w.host)
		return true
	case failure != nil:
		p := problem.OfCertificate(w.host, failure, now)
		w.cause = fmt.Errorf("%s. %s", p.Message, p.Remedy)
		// A visit that reaches the gateway makes it try again soon.
		retries := visit.reach == reachedPort && failure.Reason != v1alpha1.ReasonAuthorityLimit && failure.Reason != v1alpha1.ReasonListenFailed
		return !pending && (!retries || !equality.Semantic.DeepEqual(failure, w.earlier))
	case visit.reach == reachedNothing:
		w.cause = fmt.Errorf("%s is not reachable from here (%w): point its DNS record to the installation's machine, and open port 443", w.host, visit.err)
	default:
		w.cause = fmt.Errorf("%s has no certificate that this machine trusts (%w): check that its DNS record points to the installation's machine", w.host, visit.err)
	}
	return false
}

// visitName requests a route's front page. Without a token, a private route counts as working if the gateway answers.
func visitName(ctx context.Context, url, token string) visitResult {
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{TLSHandshakeStart: func() { connected.Store(true) }})
	// A gateway answers this path itself, so it shows whether the name still leads to another server.
	reserved := url + ".infra/"
	status, header, err := head(ctx, reserved, "")
	switch {
	case err != nil:
	case header.Get("Location") == reserved:
		return visitResult{reachedLoop, errors.New(http.StatusText(status))}
	case header.Get(proxy.ErrorHeader) == "":
		return visitResult{reachedNothing, errors.New("another server answers")}
	default:
		status, header, err = head(ctx, url, token)
	}
	switch {
	case err != nil && connected.Load():
		return visitResult{reachedPort, err}
	case err != nil:
		return visitResult{reachedNothing, err}
	case header.Get(proxy.ErrorHeader) != "" && status != http.StatusUnauthorized:
		return visitResult{reachedGateway, errors.New(http.StatusText(status))}
	case header.Get("Location") != "" && redirectsForever(ctx, url, token):
		return visitResult{reachedServiceLoop, errRedirectLoop}
	}
	return visitResult{reach: reachedService}
}

// head makes one request, and follows no redirect.
func head(ctx context.Context, url, token string) (status int, _ http.Header, _ error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, url, http.NoBody)
	if err != nil {
		return 0, nil, err
	}
	request.Header.Set(proxy.TokenHeader, token)
	response, err := newVisitTransport().RoundTrip(request)
	if err != nil {
		return 0, nil, err
	}
	return response.StatusCode, response.Header, response.Body.Close()
}

func newVisitTransport() *http.Transport {
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: proxy.ConnectTimeout}).DialContext,
		TLSHandshakeTimeout: proxy.ConnectTimeout, DisableKeepAlives: true,
	}
}

package certificates

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// These are events of certmagic. Both also apply to a renewal.
const eventObtaining, eventFailed = "cert_obtaining", "cert_failed"

const (
	// These durations are multiples of Config.Tick. A failed request for a certificate is repeated within maxBackoff, or
	// after limitBackoff if it has met a rate limit. A visitor proves that the name leads here, which shortens the backoff.
	maxBackoff, visitedBackoff, limitBackoff = 30, 3, 90

	attemptTimeout = 90 * time.Second
	// maxMessage limits the text of the certificate authority, in bytes.
	maxMessage = 400
)

var errNoRoute = errors.New("no route has this name")

// host is the state of one name.
type host struct {
	name string
	stop context.CancelFunc
	// visited signals that a visitor has found no certificate.
	visited chan struct{}
	// refused is the last failure of a request to the certificate authority, and failure is what the manager reports.
	refused, failure atomic.Pointer[v1alpha1.CertificateFailure]
}

// attempt is a value of the context in which the manager requests a first certificate.
type attempt struct {
	// earlier is the number of failed attempts.
	earlier int
	abort   context.CancelCauseFunc
}

type attemptKey struct{}

// maintain obtains a host's first certificate, and then checks that certmagic renews it.
func (m *Manager) maintain(ctx context.Context, h *host) {
	// The resolver can remember a missing record for half an hour, so its answer only postpones the first attempt.
	trustResolverUntil := time.Now().Add((maxBackoff - visitedBackoff) * m.config.Tick)
	for failed := 0; ctx.Err() == nil; {
		ticks := 1
		switch cached := m.cache.AllMatchingCertificates(h.name); {
		case len(cached) > 0:
			m.report(ctx, h, h.checkRenewal(cached[0].Leaf, time.Now()))
		case failed == 0 && len(h.visited) == 0 && time.Now().Before(trustResolverUntil) && m.lacksRecord(ctx, h.name):
			m.report(ctx, h, &v1alpha1.CertificateFailure{Host: h.name, Reason: v1alpha1.ReasonDNSRecordMissing, Message: "the name has no DNS record"})
		default:
			err := m.obtain(ctx, h.name, failed)
			if err == nil {
				klog.FromContext(ctx).Info("Obtained a certificate", "host", h.name)
				continue
			}
			failure := explain(h.name, err)
			m.report(ctx, h, failure)
			if failed++; failure.Reason == v1alpha1.ReasonAuthorityLimit {
				m.sleep(ctx, limitBackoff, nil)
				continue
			}
			ticks = min(failed*failed, maxBackoff)
		}
		m.sleep(ctx, min(ticks, visitedBackoff), nil)
		m.sleep(ctx, ticks-visitedBackoff, h.visited)
	}
}

func (m *Manager) sleep(ctx context.Context, ticks int, wake <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(time.Duration(ticks) * m.config.Tick):
	}
}

// lacksRecord detects the most common mistake without using the authority's allowance for failed validations.
func (m *Manager) lacksRecord(ctx context.Context, name string) bool {
	_, err := m.config.Lookup(ctx, name)
	dns, ok := errors.AsType[*net.DNSError](err)
	return ok && dns.IsNotFound
}

// obtain makes one attempt. certmagic's own retries soon wait for hours, which is too long for a user who has just
// corrected a mistake, and its function for a single attempt can prompt on standard input.
func (m *Manager) obtain(ctx context.Context, name string, earlier int) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	if err := m.magic.ObtainCertAsync(context.WithValue(ctx, attemptKey{}, attempt{earlier, abort}), name); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	_, err := m.magic.CacheManagedCertificate(ctx, name)
	return err
}

// onEvent records failures, and ends the retries of a renewal whose route is gone.
func (m *Manager) onEvent(ctx context.Context, event string, data map[string]any) error {
	name, _ := data["identifier"].(string)
	h := m.find(name)
	if h == nil {
		return certmagic.ErrNoRetry{Err: errNoRoute}
	}
	own, isOwn := ctx.Value(attemptKey{}).(attempt)
	err, _ := data["error"].(error)
	switch {
	case event == eventObtaining && isOwn:
		// certmagic tries Let's Encrypt's staging environment first in a retry, which has higher limits.
		*ctx.Value(certmagic.AttemptsCtxKey).(*int) = own.earlier
	case event == eventFailed && isOwn:
		own.abort(err)
	case event == eventFailed:
		h.refused.Store(explain(name, err))
	}
	return nil
}

// checkRenewal returns a failure during the last quarter of a certificate's lifetime. Its renewal is due when a third is left.
func (h *host) checkRenewal(leaf *x509.Certificate, now time.Time) *v1alpha1.CertificateFailure {
	if leaf.NotAfter.Sub(now) > leaf.NotAfter.Sub(leaf.NotBefore)/4 {
		return nil
	}
	failure := v1alpha1.CertificateFailure{
		Host: h.name, Reason: v1alpha1.ReasonCertificateFailed, Message: "the renewal has not finished, for example because the disk is full",
	}
	if refused := h.refused.Load(); refused != nil && refused.LastAttemptTime.After(leaf.NotBefore) {
		failure = *refused
	}
	failure.ExpiresAt = new(metav1.NewTime(leaf.NotAfter))
	return &failure
}

func (m *Manager) report(ctx context.Context, h *host, failure *v1alpha1.CertificateFailure) {
	if ctx.Err() != nil || equality.Semantic.DeepEqual(h.failure.Swap(failure), failure) {
		return
	}
	if failure != nil {
		klog.FromContext(ctx).Info("A name has no current certificate", "host", h.name, "reason", failure.Reason, "message", failure.Message)
	}
	notify(m.changed)
}

// reasons maps the error types of RFC 8555, section 6.7.
var reasons = map[string]string{
	acme.ProblemTypeDNS:               v1alpha1.ReasonDNSRecordMissing,
	acme.ProblemTypeConnection:        v1alpha1.ReasonValidationUnreachable,
	acme.ProblemTypeUnauthorized:      v1alpha1.ReasonWrongServer,
	acme.ProblemTypeIncorrectResponse: v1alpha1.ReasonWrongServer,
	acme.ProblemTypeTLS:               v1alpha1.ReasonWrongServer,
	acme.ProblemTypeRateLimited:       v1alpha1.ReasonAuthorityLimit,
}

func explain(name string, err error) *v1alpha1.CertificateFailure {
	reason, message := v1alpha1.ReasonCertificateFailed, err.Error()
	if problem, ok := errors.AsType[acme.Problem](err); ok {
		reason, message = cmp.Or(reasons[problem.Type], reason), "the certificate authority says: "+problem.Detail
	}
	return &v1alpha1.CertificateFailure{
		Host: name, Reason: reason, Message: printable.Excerpt(message, maxMessage), LastAttemptTime: new(metav1.Now()),
	}
}

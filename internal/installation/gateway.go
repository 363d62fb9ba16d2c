package installation

import (
	"context"
	"net"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/gateway"
	"socialweb.computer/infra-apiserver/internal/gateway/certificates"
	"socialweb.computer/infra-apiserver/internal/relay"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/validation"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

// Gateway configures the gateway. The caller also sets Controllers.GatewayURL.
type Gateway struct {
	// Listener accepts the visitors' connections. The caller must close it.
	Listener net.Listener
	// TrustedProxies lists the IP addresses and CIDR ranges whose X-Forwarded-* headers are accepted.
	TrustedProxies []string
	// Limits defaults to gateway.DefaultLimits.
	Limits gateway.Limits
	// Relay, if set, forwards a relay's loopback port to Listener.
	Relay *relay.Tunnel
	// RelayChanged is called after the result of Relay.Err changes. It is required with Relay.
	RelayChanged func()
	// HTTPS, if set, makes the gateway face the internet.
	HTTPS *HTTPS
	// HTTPSErr explains why HTTPS is nil although it is configured.
	HTTPSErr error
}

// HTTPS configures the gateway's own certificates. The caller must close the listeners.
type HTTPS struct {
	Secure, Plain net.Listener
	Certificates  certificates.Config
}

// startGateway starts the gateway, waits until it is ready, and returns its description. The gateway
// accepts the same guest addresses as the requester.
func startGateway(ctx context.Context, running *runGroup, server *rest.Config, c *Components) (string, error) {
	rules := c.Controllers.Requester
	var public *gateway.Public
	if https := c.Gateway.HTTPS; https != nil {
		manager := certificates.New(ctx, https.Certificates)
		public = &gateway.Public{Secure: https.Secure, Plain: https.Plain, Certificates: manager}
		running.start(ctx, "gateway's certificates", func(ctx context.Context) error {
			defer manager.Close()
			reportCertificates(ctx, server, manager)
			return nil
		})
	}
	g, err := gateway.New(gateway.Config{
		Public: public, Server: server, TrustedProxies: c.Gateway.TrustedProxies, Limits: c.Gateway.Limits,
		AllowPrivate: c.Controllers.Network.AllowPrivate || rules != nil && rules.AllowPrivate,
	})
	if err != nil {
		return "", err
	}
	if c.Gateway.Relay != nil { // The relay stops after the gateway, so that open requests can finish.
		running.start(ctx, "gateway's relay", func(ctx context.Context) error {
			c.Gateway.Relay.Run(ctx, c.Gateway.RelayChanged)
			return nil
		})
	}
	running.start(ctx, "gateway", func(ctx context.Context) error { return g.Run(ctx, c.Gateway.Listener) })
	select {
	case <-g.Ready():
		return c.Gateway.Listener.Addr().String() + ", for " + c.Controllers.GatewayURL, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// reportCertificates keeps status.https of the AtprotoRepo up to date until ctx is canceled.
func reportCertificates(ctx context.Context, server *rest.Config, manager *certificates.Manager) {
	for ctx.Err() == nil {
		failures := manager.Failures()
		status := &v1alpha1.HTTPSStatus{Failures: failures[:min(len(failures), validation.MaxCertificateFailures)]}
		var retryAfter <-chan time.Time
		if err := setHTTPSStatus(ctx, server, status); err != nil {
			klog.FromContext(ctx).V(1).Info("Failed to report the certificates", "err", err)
			retryAfter = time.After(5 * time.Second)
		}
		select {
		case <-ctx.Done():
		case <-retryAfter:
		case <-manager.Changed():
		}
	}
}

// setHTTPSStatus sets status.https of the AtprotoRepo, or removes it if status is nil.
func setHTTPSStatus(ctx context.Context, server *rest.Config, status *v1alpha1.HTTPSStatus) error {
	api, err := typed.NewForConfig(server)
	if err != nil {
		return err
	}
	return retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		repo, err := api.AtprotoRepos().Get(ctx, RepoName, metav1.GetOptions{})
		if err != nil || equality.Semantic.DeepEqual(repo.Status.HTTPS, status) {
			return err
		}
		repo.Status.HTTPS = status
		_, err = api.AtprotoRepos().UpdateStatus(ctx, repo, metav1.UpdateOptions{FieldManager: "infra-gateway"})
		return err
	})
}

// reportNoHTTPS replaces the status of an earlier run if the gateway, which can be nil, does not serve HTTPS.
func reportNoHTTPS(ctx context.Context, server *rest.Config, g *Gateway) {
	var status *v1alpha1.HTTPSStatus
	switch {
	case g == nil:
	case g.HTTPS != nil:
		return
	case g.HTTPSErr != nil:
		status = &v1alpha1.HTTPSStatus{Failures: []v1alpha1.CertificateFailure{{Host: "*", Reason: v1alpha1.ReasonListenFailed, Message: g.HTTPSErr.Error()}}}
	}
	if err := setHTTPSStatus(ctx, server, status); err != nil {
		klog.FromContext(ctx).Error(err, "Failed to report the state of HTTPS")
	}
}

// Close closes the listeners that the gateway has not closed.
func (g *Gateway) Close() {
	_ = g.Listener.Close()
	if g.HTTPS != nil {
		g.HTTPS.Close()
	}
}

// Close closes the listeners, unless they are closed.
func (h *HTTPS) Close() { _, _ = h.Secure.Close(), h.Plain.Close() }

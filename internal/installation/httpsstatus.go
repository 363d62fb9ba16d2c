package installation

import (
	"context"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/gateway/certificates"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// reportCertificates keeps status.https of the AtprotoRepo up to date until ctx is canceled.
func reportCertificates(ctx context.Context, server *rest.Config, manager *certificates.Manager) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-manager.Changed():
			reportHTTPS(ctx, server, &v1alpha1.HTTPSStatus{Failures: manager.Failures()})
		}
	}
}

// reportNoHTTPS replaces the status of an earlier run if the gateway, which can be nil, does not serve HTTPS.
func reportNoHTTPS(ctx context.Context, server *rest.Config, g *Gateway) {
	switch {
	case g != nil && g.HTTPSErr != nil:
		failure := v1alpha1.CertificateFailure{Host: "*", Reason: v1alpha1.ReasonListenFailed, Message: g.HTTPSErr.Error()}
		reportHTTPS(ctx, server, &v1alpha1.HTTPSStatus{Failures: []v1alpha1.CertificateFailure{failure}})
	case g == nil || g.HTTPS == nil:
		reportHTTPS(ctx, server, nil)
	}
}

// reportHTTPS sets status.https of the AtprotoRepo, or removes it if status is nil.
func reportHTTPS(ctx context.Context, server *rest.Config, status *v1alpha1.HTTPSStatus) {
	report(ctx, server, func(s *v1alpha1.AtprotoRepoStatus) { s.HTTPS = status })
}

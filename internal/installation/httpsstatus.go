package installation

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/gateway/certificates"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

// httpsRetryInterval is the pause after a failed write of status.https.
const httpsRetryInterval = 5 * time.Second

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

// reportHTTPS repeats setHTTPSStatus until it succeeds or ctx is canceled.
func reportHTTPS(ctx context.Context, server *rest.Config, status *v1alpha1.HTTPSStatus) {
	_ = wait.PollUntilContextCancel(ctx, httpsRetryInterval, true, func(ctx context.Context) (bool, error) {
		err := setHTTPSStatus(ctx, server, status)
		if err != nil {
			klog.FromContext(ctx).V(1).Info("Failed to report the state of HTTPS", "err", err)
		}
		return err == nil, nil
	})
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

package problem

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestCertificatesOfRoutesAreProblems(t *testing.T) {
	w, infra, _ := runningGuest()
	infra.Spec.Routes = []v1alpha1.Route{{Host: "app.example.net"}}
	w.Deployments = []*client.Deployment{client.AsDeployment(infra)}
	list := func(f v1alpha1.CertificateFailure) []Problem {
		w.Repos = []v1alpha1.AtprotoRepo{{Status: v1alpha1.AtprotoRepoStatus{HTTPS: &v1alpha1.HTTPSStatus{Failures: []v1alpha1.CertificateFailure{f}}}}}
		return List(w, now)
	}
	assert.Empty(t, list(v1alpha1.CertificateFailure{Host: "removed.example.net"}))
	for _, c := range []struct {
		failure  v1alpha1.CertificateFailure
		reason   string
		severity Severity
	}{
		{v1alpha1.CertificateFailure{Host: "app.example.net", Reason: "AReasonOfALaterRelease"}, ReasonCertificateMissing, Critical},
		{v1alpha1.CertificateFailure{Host: "*", Reason: v1alpha1.ReasonListenFailed}, ReasonCertificateMissing, Critical},
		{v1alpha1.CertificateFailure{Host: "app.example.net", ExpiresAt: new(ago(-time.Hour))}, ReasonCertificateExpiring, Warning},
		{v1alpha1.CertificateFailure{Host: "app.example.net", ExpiresAt: new(ago(time.Hour))}, ReasonCertificateMissing, Critical},
	} {
		got := list(c.failure)
		require.Len(t, got, 1)
		assert.Equal(t, c.reason, got[0].Reason)
		assert.Equal(t, c.severity, got[0].Severity)
		assert.Contains(t, got[0].Message, "app.example.net")
		assert.NotEmpty(t, got[0].Remedy)
	}
}

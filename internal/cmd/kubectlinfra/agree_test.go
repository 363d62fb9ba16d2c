package kubectlinfra

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/secrets"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A write arrives just before the approval. It must prevent the approval only if it changes the spec.
func testAgreeAfterAConflict(t *testing.T, p plugin) {
	const name = "approved"
	p.create(t, name, contracts("a")...)
	agreeAfter := func(write func()) error {
		config := rest.CopyConfig(p.Config)
		config.Wrap(func(rt http.RoundTripper) http.RoundTripper { return &afterRead{RoundTripper: rt, do: write} })
		c, err := client.New(config)
		require.NoError(t, err)
		d := view.AsDeployment(p.get(t, name))
		return secrets.Agree(t.Context(), c, &secrets.Agreement{DeclaredGuest: client.DeclaredGuest{Deployment: d, Contract: "a"}, Declared: d.Declared("a")})
	}
	require.NoError(t, agreeAfter(func() {
		p.observe(t, name, func(s *v1alpha1.InfraStatus) { s.ObservedGeneration++ })
	}))
	require.ErrorContains(t, agreeAfter(func() {
		p.change(t, name, func(o *v1alpha1.Infra) { o.Spec.Contracts[0].Image = "other" })
	}), "nothing was approved")
}

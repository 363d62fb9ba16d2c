package dev_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestRestartDoesNotLogIn(t *testing.T) {
	pds := *testpds.StartDev(t, testpds.Options{})
	proxy, err := testproxy.New(pds.URL)
	require.NoError(t, err)
	defer proxy.Close() //nolint:errcheck // the test is over
	pds.URL = proxy.URL()
	// The option PDSUnavailable stops the test helper from logging in to the PDS. The test
	// therefore counts only the server's logins.
	o := testdev.Options{DataDir: t.TempDir(), PDS: &pds, PDSUnavailable: true}
	startAndWrite := func(name string) (logins int) {
		d := testdev.Start(t, o)
		defer d.Stop(t)
		testwait.Until(t, "a write", func() error {
			infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.InfraSpec{Description: name}}
			_, err := d.Client.SocialwebV1alpha1().Infras().Create(t.Context(), infra, metav1.CreateOptions{})
			return err
		})
		return proxy.Calls("com.atproto.server.createSession")
	}
	logins := startAndWrite("first")
	require.Positive(t, logins)
	require.Equal(t, logins, startAndWrite("second"))
	require.Equal(t, logins, startAndWrite("third"))
}

// Package localserver has what an API server needs to run on loopback without a cluster: an embedded etcd,
// a certificate authority, and a kubeconfig for its administrator. It knows no kind.
package localserver

import (
	"fmt"
	"net"
	"time"

	"k8s.io/apiserver/pkg/apis/apiserver"
	"k8s.io/apiserver/pkg/authentication/group"
	"k8s.io/apiserver/pkg/authentication/request/anonymous"
	"k8s.io/apiserver/pkg/authentication/request/union"
	"k8s.io/apiserver/pkg/authentication/request/x509"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizerfactory"
	"k8s.io/apiserver/pkg/authorization/path"
	authorizerunion "k8s.io/apiserver/pkg/authorization/union"
	genericapiserver "k8s.io/apiserver/pkg/server"
	"k8s.io/apiserver/pkg/server/dynamiccertificates"
	"k8s.io/apiserver/pkg/server/options"
)

// DrainTimeout is how long requests in flight may continue after shutdown begins.
const DrainTimeout = 2 * time.Second

// healthPaths require no authentication, because they reveal only whether the server is healthy.
var healthPaths = []string{"/livez", "/readyz", "/healthz"}

// SetOptions makes a server use a listener on 127.0.0.1, and disables the features that require a Kubernetes cluster.
func SetOptions(r *options.RecommendedOptions, l net.Listener, pki PKI) {
	r.SecureServing.Listener = l
	r.SecureServing.BindAddress = net.IPv4(127, 0, 0, 1)
	r.SecureServing.BindPort = l.Addr().(*net.TCPAddr).Port
	r.SecureServing.ServerCert.CertKey.CertFile = pki.ServerCert
	r.SecureServing.ServerCert.CertKey.KeyFile = pki.ServerKey
	r.Authentication, r.Authorization, r.CoreAPI, r.Admission = nil, nil, nil, nil
	r.Features.EnablePriorityAndFairness = false
}

// Configure completes a configuration to which the options of SetOptions have been applied.
func Configure(c *genericapiserver.Config, pki PKI) error {
	c.ShutdownWatchTerminationGracePeriod = DrainTimeout
	// Make the loopback client verify the installation's certificate, which is valid at any
	// time. By default, k8s.io/apiserver generates a separate certificate for this client. If
	// the clock were wrong at startup, the generated certificate would become invalid after the
	// clock was corrected.
	loopback := &c.LoopbackClientConfig.TLSClientConfig
	loopback.ServerName, loopback.CAData, loopback.CAFile = "", nil, pki.CACert
	return authenticateBy(pki, c)
}

// authenticateBy configures the server to accept client certificates from the installation's CA. It
// also allows the group system:masters to make any request.
func authenticateBy(pki PKI, c *genericapiserver.Config) error {
	ca, err := dynamiccertificates.NewDynamicCAContentFromFile("client-ca", pki.CACert)
	if err != nil {
		return fmt.Errorf("client certificates: %w", err)
	}
	if err := c.Authentication.ApplyClientCert(ca, c.SecureServing); err != nil {
		return fmt.Errorf("client certificates: %w", err)
	}
	open := make([]apiserver.AnonymousAuthCondition, 0, len(healthPaths))
	for _, p := range healthPaths {
		open = append(open, apiserver.AnonymousAuthCondition{Path: p})
	}
	c.Authentication.Authenticator = union.New(
		group.NewAuthenticatedGroupAdder(x509.NewDynamic(ca.VerifyOptions, x509.CommonNameUserConversion)),
		anonymous.NewAuthenticator(open),
	)
	health, err := path.NewAuthorizer(healthPaths)
	if err != nil {
		return fmt.Errorf("authorization: %w", err)
	}
	c.Authorization.Authorizer, err = authorizerunion.New(
		authorizerunion.NamedAuthorizer{AuthorizerName: "admins", Authorizer: authorizerfactory.NewPrivilegedGroups(user.SystemPrivilegedGroup)},
		authorizerunion.NamedAuthorizer{AuthorizerName: "health", Authorizer: health},
	)
	if err != nil {
		return fmt.Errorf("authorization: %w", err)
	}
	return nil
}

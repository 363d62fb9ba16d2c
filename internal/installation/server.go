package installation

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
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
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/installation/secretfiles"
	infraserver "socialweb.computer/infra-apiserver/pkg/apiserver"
)

const (
	// drainTimeout is how long requests in flight may continue after shutdown begins.
	drainTimeout = 2 * time.Second
	// readyPoll is the interval between readiness checks during startup.
	readyPoll = 20 * time.Millisecond
)

// healthPaths require no authentication, because they reveal only whether the server is healthy.
var healthPaths = []string{"/livez", "/readyz", "/healthz"}

// newServer creates an API server that uses the installation's store and certificates. The server
// does not depend on a Kubernetes cluster.
func (in *Installation) newServer(pki PKI, components *Components) (*infraserver.Server, error) {
	so, l, network := infraserver.NewOptions(), in.listener, components.Controllers.Network
	r := so.Recommended
	if so.Database = in.config.Database; in.etcd != nil {
		r.Etcd.StorageConfig.Transport.ServerList = []string{in.etcd.Endpoint()}
		so.Repos.Etcd = in.etcd.Client
	}
	r.SecureServing.Listener = l
	r.SecureServing.BindAddress = net.IPv4(127, 0, 0, 1)
	r.SecureServing.BindPort = l.Addr().(*net.TCPAddr).Port
	r.SecureServing.ServerCert.CertKey.CertFile = pki.ServerCert
	r.SecureServing.ServerCert.CertKey.KeyFile = pki.ServerKey
	// These options require a Kubernetes cluster, and this server runs without one.
	r.Authentication, r.Authorization, r.CoreAPI, r.Admission = nil, nil, nil, nil
	r.Features.EnablePriorityAndFairness = false
	so.Repos.CredentialsDir = CredentialsDir(in.config.DataDir)
	so.Repos.AllowPrivate = network.AllowPrivate
	so.Repos.Jetstream, so.Repos.DisablePublicJetstream = network.Jetstream, network.DisablePublicJetstream
	so.Repos.PLCURL, so.Repos.Identities, so.Repos.Keys = network.PLCURL, network.Identities, network.Keys
	if components.ConfigureServer != nil {
		components.ConfigureServer(so)
	}
	so.Modify = func(c *genericapiserver.RecommendedConfig) error {
		c.ShutdownWatchTerminationGracePeriod = drainTimeout
		// Make the loopback client verify the installation's certificate, which is valid at any
		// time. By default, k8s.io/apiserver generates a separate certificate for this client. If
		// the clock were wrong at startup, the generated certificate would become invalid after the
		// clock was corrected.
		loopback := &c.LoopbackClientConfig.TLSClientConfig
		loopback.ServerName, loopback.CAData, loopback.CAFile = "", nil, pki.CACert
		return authenticateBy(pki, &c.Config)
	}
	s, err := so.NewServer()
	if err != nil {
		return nil, err
	}
	s.GenericAPIServer.ShutdownTimeout = drainTimeout
	in.secrets = &secretfiles.Store{Dir: filepath.Join(in.config.DataDir, "secrets")}
	return s, serveCoreGroup(s.GenericAPIServer, in.secrets)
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

// waitReady waits until the server reports that it is ready.
func waitReady(ctx context.Context, c *rest.Config) error {
	t, err := rest.TransportFor(c)
	if err != nil {
		return fmt.Errorf("checking readiness: %w", err)
	}
	client := &http.Client{Transport: t, Timeout: time.Second}
	var last error
	err = wait.PollUntilContextCancel(ctx, readyPoll, true, func(ctx context.Context) (bool, error) {
		last = getReady(ctx, client, c.Host)
		return last == nil, nil
	})
	if err != nil && last != nil {
		return fmt.Errorf("%w (%w)", err, last)
	}
	return err
}

func getReady(ctx context.Context, client *http.Client, host string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, host+"/readyz", http.NoBody)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // only the status code is used
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("readyz: %s", resp.Status)
	}
	return nil
}

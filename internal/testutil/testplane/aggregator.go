package testplane

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	apidiscoveryv2 "k8s.io/api/apidiscovery/v2"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
)

// ServerName is the name in the server's certificate. The aggregator verifies this name regardless of the address that it dials.
const ServerName = "infra-apiserver.infra-system.svc"

// DeployBase is the directory of the production manifests, relative to the module's root.
const DeployBase = "artifacts/deploy/base"

// CredentialsManifest is the file that defines the namespace for credentials, relative to DeployBase.
const CredentialsManifest = "../namespaces/namespaces.yaml"

// AccountManifests lists the files, relative to DeployBase, that define the service accounts. The server and the controller
// have only the permissions that these manifests grant.
var AccountManifests = []string{"../namespaces/namespace.yaml", CredentialsManifest, "serviceaccount.yaml", "rbac.yaml", "roles.yaml", "controller-rbac.yaml"}

// Served returns nil if two conditions hold. The aggregator must forward requests to the replicas,
// and aggregated discovery must be up to date for this API. Both forwarding and discovery can lag
// behind the APIService's Available condition.
func Served(ctx context.Context, c *rest.Config, api schema.GroupVersion) error {
	client, err := rest.HTTPClientFor(c)
	if err != nil {
		return err
	}
	if _, err := testhttp.GetOK(ctx, client, c.Host+"/apis/"+api.String()); err != nil {
		return err
	}
	a, err := (&testhttp.Client{HTTP: client, Server: c.Host}).Do(ctx, testhttp.Request{
		Method: http.MethodGet, Path: "/apis", Header: testhttp.Headers("Accept: application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"),
	})
	if err == nil {
		err = a.Want(http.StatusOK)
	}
	if err != nil {
		return fmt.Errorf("discovery: %w", err)
	}
	var all apidiscoveryv2.APIGroupDiscoveryList
	if err := testhttp.Unmarshal(a.Body, &all); err != nil {
		return fmt.Errorf("discovery: %w", err)
	}
	for _, g := range all.Items {
		for _, v := range g.Versions {
			if g.Name == api.Group && v.Version == api.Version && v.Freshness == apidiscoveryv2.DiscoveryFreshnessCurrent {
				return nil
			}
		}
	}
	return errors.New("the API group is missing or stale in discovery")
}

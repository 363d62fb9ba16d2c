package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/cmd/dev"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/kcp/setup"
	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
	"socialweb.computer/infra-apiserver/internal/testutil/testplane"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
)

// These workspaces are the ones in the examples of artifacts/kcp.
const rootWorkspace, providerWorkspace, tenantWorkspace = "root", "root:provider", "root:shop"

const kcpExamples = "artifacts/kcp/examples"

// kcp puts the server behind kcp. The provider's workspace also serves as the server's host cluster.
type kcp struct{ *environment }

func (k kcp) steps() []step {
	return []step{{"kcp", k.start}, {"APIExport", k.export}, {"infra-apiserver", k.startServer}}
}

// in returns the configuration of kcp's administrator in a workspace.
func (k kcp) in(workspace string) *rest.Config {
	c := rest.CopyConfig(k.user)
	c.Host = "https://" + k.planeAddress().String() + "/clusters/" + workspace
	return c
}

func (k kcp) start(ctx context.Context) (string, error) {
	if _, err := utilnet.ChooseHostInterface(); err != nil {
		return "", fmt.Errorf("the program requires a default route, although it listens only on loopback: connect this machine to any network: %w", err)
	}
	admin, err := k.clientOf(k.planeAddress(), "kcp-admin")
	if err != nil {
		return "", err
	}
	k.user = rest.CopyConfig(admin)
	k.user.Host += "/clusters/" + tenantWorkspace
	if err := k.configureServer(); err != nil {
		return "", err
	}
	args := []string{
		"start",
		"--root-directory=" + k.file("kcp"),
		"--etcd-servers=" + k.etcd.Endpoint(),
		"--bind-address=" + loopback.String(),
		fmt.Sprint("--secure-port=", k.port),
		"--shard-base-url=" + admin.Host,
		"--shard-external-url=" + admin.Host,
		"--tls-cert-file=" + k.pem("apiserver.crt"),
		"--tls-private-key-file=" + k.pem("apiserver.key"),
		"--client-ca-file=" + k.pem("ca.crt"),
		"--profiling=false",
		// docs/kcp.md explains the remaining flags.
		"--feature-gates=CacheAPIs=true",
		"--shard-virtual-workspace-url=" + admin.Host,
		"--shard-virtual-workspace-ca-file=" + k.pem("ca.crt"),
		"--shard-client-cert-file=" + k.pem("shard.crt"),
		"--shard-client-key-file=" + k.pem("shard.key"),
	}
	return k.startChild(ctx, child{name: "kcp", args: args, client: admin, path: "/readyz"})
}

// configureServer lets the controller connect directly to the server, because kcp serves only one workspace in a request.
func (k kcp) configureServer() (err error) {
	k.server, err = k.clientOf(k.address(serverPort), "admin")
	if err != nil {
		return err
	}
	k.operator = k.server
	k.serverFlags = []string{
		"--kubeconfig=" + k.kubeconfig("provider"),
		"--authentication-skip-lookup",
		"--client-ca-file=" + k.pem("ca.crt"),
		"--tls-cert-file=" + k.pem("apiserver.crt"),
		"--tls-private-key-file=" + k.pem("apiserver.key"),
		"--workspaces",
		"--kcp-kubeconfig=" + k.kubeconfig("infra-apiserver"),
		"--kcp-shard-client-ca-file=" + k.pem("shard-ca.crt"),
		"--credentials-kcp-namespace=" + metav1.NamespaceDefault,
	}
	k.controllerFlags = []string{"--workspaces", "--kcp-kubeconfig=" + k.kubeconfig("infra-apiserver"), "--events=false"}
	return errors.Join(
		testplane.WriteKubeconfig(k.kubeconfig("provider"), k.in(providerWorkspace)),
		testplane.WriteKubeconfig(k.kubeconfig("infra-controller"), k.server),
	)
}

// export creates the provider's workspace, and does there what `infra-apiserver kcp init` does.
func (k kcp) export(ctx context.Context) (string, error) {
	if err := ensurePhase(ctx, k.in(rootWorkspace), manifestDir, "provider.yaml", "Ready"); err != nil {
		return "", err
	}
	provider := k.in(providerWorkspace)
	report, err := setup.Init(ctx, setup.Options{
		Config:  provider,
		URLs:    []string{k.server.Host + "/services/infra"},
		Export:  setup.DefaultExport,
		Timeout: testchild.StartTimeout,
		Out:     io.Discard,
	})
	if err != nil {
		return "", err
	}
	if len(report.Faults) > 0 {
		return "", fmt.Errorf("%s: %s", report.Faults[0].Fault, report.Faults[0].Remedy)
	}
	if err := applyManifests(ctx, provider, testplane.DeployBase, testplane.CredentialsManifest); err != nil {
		return "", err
	}
	return setup.DefaultExport + " in " + providerWorkspace, errors.Join(
		k.writeAccountKubeconfig(ctx, provider, metav1.NamespaceDefault, "infra-apiserver"),
		saveOperatorPassword(ctx, provider, dev.BidderRepo, k.bidder()),
	)
}

// bind creates the user's workspace, and waits until kcp forwards its requests.
func (k kcp) bind(ctx context.Context) (string, error) {
	if err := k.awaitDeletion(ctx); err != nil {
		return "", err
	}
	if err := ensurePhase(ctx, k.in(rootWorkspace), kcpExamples, "workspace.yaml", "Ready"); err != nil {
		return "", err
	}
	if err := ensurePhase(ctx, k.user, kcpExamples, "apibinding.yaml", "Bound"); err != nil {
		return "", err
	}
	if err := savePassword(ctx, k.user, metav1.NamespaceDefault, installation.RepoName, k.owner()); err != nil {
		return "", err
	}
	tenant, err := versioned.NewForConfig(k.user)
	if err != nil {
		return "", err
	}
	return setup.DefaultExport + " is ready in " + tenantWorkspace, testchild.Eventually(ctx, func(ctx context.Context) error {
		_, err := tenant.SocialwebV1alpha1().AtprotoRepos().List(ctx, metav1.ListOptions{})
		return err
	})
}

// awaitDeletion waits for as long as the user's workspace is being deleted. It has no timeout, because
// the command that ends such a wait requires the running server.
func (k kcp) awaitDeletion(ctx context.Context) error {
	root, err := dynamic.NewForConfig(k.in(rootWorkspace))
	if err != nil {
		return err
	}
	workspaces := root.Resource(schema.GroupVersionResource{Group: "tenancy.kcp.io", Version: "v1alpha1", Resource: "workspaces"})
	_, name, _ := strings.Cut(tenantWorkspace, ":")
	for announced := false; ; announced = true {
		workspace, err := workspaces.Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) || err == nil && workspace.GetDeletionTimestamp() == nil {
			return nil
		}
		if err != nil {
			return err
		}
		if !announced {
			fmt.Printf("The workspace %s is being deleted, and is created again afterwards. If that takes long, this command names the cause:\n"+
				"  bin/infra-apiserver kcp workspaces --kubeconfig %s\n", tenantWorkspace, k.kubeconfig("infra-controller"))
		}
		if err := sleep.For(ctx, time.Second); err != nil {
			return err
		}
	}
}

// ensurePhase creates the cluster-scoped object in a manifest unless it exists, and waits until its status has a phase.
func ensurePhase(ctx context.Context, admin *rest.Config, dir, name, phase string) error {
	objects, err := readManifests(dir, name)
	if err != nil {
		return err
	}
	all, err := dynamic.NewForConfig(admin)
	if err != nil {
		return err
	}
	wanted := objects[0]
	resource, _ := meta.UnsafeGuessKindToResource(wanted.GroupVersionKind())
	return testchild.Eventually(ctx, func(ctx context.Context) error {
		o, err := all.Resource(resource).Get(ctx, wanted.GetName(), metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			o, err = all.Resource(resource).Create(ctx, wanted, metav1.CreateOptions{})
		}
		if err != nil {
			return err
		}
		if got, _, _ := unstructured.NestedString(o.Object, "status", "phase"); got != phase {
			return fmt.Errorf("%s %s has the phase %q instead of %s: see kcp's log", o.GetKind(), o.GetName(), got, phase)
		}
		return nil
	})
}

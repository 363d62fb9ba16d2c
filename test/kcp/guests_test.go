package kcp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/cmd/controller"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testkcp"
	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	computeContracts = groupPath + "/computecontracts"
	// secretName is the name of a Secret in the workspace's default namespace. The Secret has the
	// label that the APIExport's permission claim selects. It stores secretToken under the key
	// "token".
	secretName, secretToken = "web-tls", "of-the-workspace"
)

// host runs infra-controller with all controllers, configured for kcp. The tenant's
// guests run as local processes. The argument named "kcp" is the kubeconfig for the workspace that
// contains the APIExport.
func (e *env) host(t *testing.T, tenant *tenant, kcp string) {
	t.Helper()
	const name = "hosts"
	bidder := e.account(t)
	e.credential(t, workspaces.Default, name, bidder)
	if _, err := e.dev.Client.SocialwebV1alpha1().AtprotoRepos().Create(t.Context(), &v1alpha1.AtprotoRepo{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: v1alpha1.AtprotoRepoSpec{
			DID: bidder.DID, PDS: e.pds.URL, Execution: v1alpha1.ExecutionObserveOnly, CredentialsRef: &v1alpha1.CredentialsReference{Name: name},
		},
	}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := e.dev.Hosting.ComputeOffers().Create(t.Context(), &hostingv1alpha1.ComputeOffer{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: hostingv1alpha1.ComputeOfferSpec{
			RepoRef: hostingv1alpha1.RepoReference{Name: name}, Provider: local.Name, Requesters: []string{tenant.account.DID},
			Images: []hostingv1alpha1.OfferedImage{{Name: "this-machine"}},
		},
	}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}

	o := controller.NewOptions()
	o.Kubeconfig, o.Workspaces, o.KCPKubeconfig = e.dev.Kubeconfig, true, kcp
	o.Events, o.Election.LeaderElect = false, false // There is no Kubernetes cluster for Events or Leases.
	o.Controllers = []string{controller.Deployments, controller.Requester, controller.Bidder, controller.Hosting}
	m := &o.Market
	m.Bidders, m.PLCURL, m.AllowPrivateGuests, m.AllowPrivatePDS = []string{bidder.DID}, e.pds.PLCURL, true, true
	m.GuestsDir, m.GuestsFor, m.GuestAgent = filepath.Join(t.TempDir(), "guests"), []string{tenant.account.DID}, testguest.Program(t)
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- controller.Run(ctx, o) }()
	t.Cleanup(func() {
		cancel()
		err := <-ended
		// Guests outlive the controller, so stop any that a failed test left behind.
		left, lerr := local.New(supervisor.Config{Dir: m.GuestsDir, Agent: m.GuestAgent, StopGuestsOnExit: true}, m.GuestsFor...)
		if lerr == nil {
			lerr = left.Close()
		}
		if err := errors.Join(err, lerr); err != nil {
			t.Error(err)
		}
	})
}

// checkGuestLifecycle acts as a user of a workspace. It requests a contract, logs in to the guest,
// reads the log and deletes the deployment.
func checkGuestLifecycle(t *testing.T, e *env, w *tenant) {
	t.Helper()
	const name = "hosted"
	contract := w.guest(t, name)
	guest, address := w.logIn(t, contract)
	session, err := guest.NewSession()
	if err != nil {
		t.Fatal(err)
	}
	if out, err := session.CombinedOutput("cat /run/secrets/infra/token"); err != nil || string(out) != secretToken {
		t.Errorf("%s: the Secret in the guest = %q, %v; want the workspace's token", w.name, out, err)
	}
	if err := guest.Close(); err != nil {
		t.Error(err)
	}
	waitFor(t, "the log", func() error {
		a := w.do(t, request{path: contract + "/log"})
		if a.status != http.StatusOK || !strings.Contains(a.body, "the user data ran") {
			return fmt.Errorf("%d %q", a.status, a.body)
		}
		return nil
	})

	w.remove(t, name)
	w.awaitGone(t, infras+"/"+name)
	w.refused(t, request{path: contract}, http.StatusNotFound)
	if conn, err := net.Dial("tcp", address); err == nil {
		t.Errorf("%s: the guest still accepts connections after its release: %v", w.name, conn.Close())
	}
	e.noGuests(t)
}

// guest requests a contract and waits until the contract has a guest. It returns the URL
// path of the ComputeContract.
func (w *tenant) guest(t *testing.T, name string) (contract string) {
	t.Helper()
	i := newInfra(name, "in "+w.name)
	i.Spec.Private = new(false)
	i.Spec.Contracts[0].State, i.Spec.Contracts[0].UserData = v1alpha1.ContractRequested, "#!/bin/sh\necho the user data ran\n"
	i.Spec.Secrets = []v1alpha1.ContractSecret{{Contract: i.Spec.Contracts[0].Name, SecretRef: v1alpha1.SecretReference{Name: secretName}}}
	w.must(t, request{method: http.MethodPost, path: infras, body: i})
	contract = computeContracts + "/infra-" + name + "-web"
	waitFor(t, "a guest", func() error {
		a := w.do(t, request{path: contract})
		if err := a.err(); err != nil {
			return err
		}
		if c := decode[v1alpha1.ComputeContract](t, a.body); c.Status.Phase != v1alpha1.ComputeHeld {
			return fmt.Errorf("phase = %s (%s %+v), want Held", c.Status.Phase, c.Status.Message, c.Status.Conditions)
		}
		return nil
	})
	return contract
}

func (e *env) noGuests(t *testing.T) {
	t.Helper()
	if left, err := e.dev.Hosting.ManagedDeployments().List(t.Context(), metav1.ListOptions{}); err != nil || len(left.Items) > 0 {
		t.Errorf("%d guests remain, want none (error: %v)", len(left.Items), err)
	}
}

// checkWorkspaceDeletion deletes a workspace that has a guest. The guest must end before the
// workspace is deleted, and the record must remain.
func checkWorkspaceDeletion(t *testing.T, e *env, w *tenant, remove func(*testing.T), gone func(context.Context) error) {
	t.Helper()
	const name = "left"
	w.guest(t, name)
	remove(t)
	waitFor(t, "the deletion of the workspace", func() error { return gone(t.Context()) })
	e.noGuests(t)
	if r := w.record(t, name); r["description"] != "in "+w.name {
		t.Errorf("record = %v, want its declaration to be unchanged", r)
	}
	if status, _ := w.record(t, name)["status"].(map[string]any); status["phase"] != "released" {
		t.Errorf("the record's status is %v, want the phase released", status)
	}
}

// logIn connects to a ComputeContract's guest with a key that the API signs.
func (w *tenant) logIn(t *testing.T, contract string) (guest *ssh.Client, address string) {
	t.Helper()
	key := testguest.NewKey(t)
	s := decode[v1alpha1.SSHCertificateRequest](t, w.must(t, request{method: http.MethodPost, path: contract + "/ssh", body: v1alpha1.SSHCertificateRequest{
		TypeMeta: metav1.TypeMeta{APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: "SSHCertificateRequest"},
		Spec:     v1alpha1.SSHCertificateRequestSpec{PublicKey: string(testguest.Line(key))},
	}}).body).Status
	if s.Endpoint == nil || len(s.SSHHostKeys) == 0 {
		t.Fatalf("%s: no guest: %+v", w.name, s)
	}
	parse := func(line string) ssh.PublicKey {
		parsed, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line))
		if err != nil {
			t.Fatal(err)
		}
		return parsed
	}
	signer, err := ssh.NewCertSigner(parse(s.Certificate).(*ssh.Certificate), key)
	if err != nil {
		t.Fatal(err)
	}
	address = net.JoinHostPort(s.Endpoint.Address, strconv.Itoa(int(s.Endpoint.Port)))
	guest, err = ssh.Dial("tcp", address, &ssh.ClientConfig{
		User: s.User, Auth: []ssh.AuthMethod{ssh.PublicKeys(signer)}, HostKeyCallback: ssh.FixedHostKey(parse(s.SSHHostKeys[0])),
	})
	if err != nil {
		t.Fatal(err)
	}
	return guest, address
}

// A contract in a workspace gets a guest, and the guest receives one of the workspace's Secrets.
// TestKCP checks the same behavior through a real kcp.
func TestGuest(t *testing.T) {
	e := newEnvAt(t, envOptions{accounts: 4})
	w := e.tenant(t, "guests")
	kcp := testkcp.Start(t, 1)
	shard := kcp.Shard(0)
	shard.Bind(w.name, true)
	shard.PutSecret(w.name, metav1.NamespaceDefault, secretName, true, map[string]string{"token": secretToken})
	e.host(t, w, kcp.Kubeconfig(t))
	checkGuestLifecycle(t, e, w)
	checkRecovery(t, e, w)
	checkWorkspaceDeletion(t, e, w, func(*testing.T) { shard.Delete(w.name) }, func(context.Context) error {
		if awaited := shard.Awaited(w.name); len(awaited) > 1 {
			return fmt.Errorf("the workspace still has the terminators %s", awaited)
		}
		return nil
	})
}

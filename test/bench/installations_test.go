package bench

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	hostingclient "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
)

// installation consists of an API server and an infra-controller. Both use the first account of a
// PDS.
type installation struct {
	*env
	controller *exec.Cmd
}

// twoInstallations are a requester and a host. Each has its own reference PDS, behind the same slowLink.
type twoInstallations struct {
	link            slowLink
	requester, host installation
	hosting         hostingclient.HostingV1alpha1Interface
}

// startTwoInstallations starts both installations and publishes an offer named "bench" for the
// requester. The hostFlags function receives the tenant's DID. It must return the controller flags
// that enable the offer's provider. The requester's controller also gets requesterFlags.
func startTwoInstallations(b *testing.B, offer *hosting.ComputeOfferSpec, hostFlags func(tenant string) []string, requesterFlags ...string) *twoInstallations {
	b.Helper()
	build(b)
	two := &twoInstallations{}
	ours := two.link.startPDS(b, "", "alice", "carol")
	theirs := two.link.startPDS(b, ours.PLCURL, "bob", "dave")
	tenant := ours.Accounts[0].DID
	two.requester = startInstallation(b, ours,
		append(requesterFlags, "--controllers=deployments,requester", "--allow-private-guests", "--bidders", theirs.Accounts[0].DID)...)
	two.host = startInstallation(b, theirs, append(hostFlags(tenant), "--controllers=bidder,hosting", "--guest-agent", program("infra-guest"))...)

	config, err := clientcmd.BuildConfigFromFlags("", two.host.kubeconfig())
	require.NoError(b, err)
	two.hosting, err = hostingclient.NewForConfig(config)
	require.NoError(b, err)
	o := &hosting.ComputeOffer{ObjectMeta: metav1.ObjectMeta{Name: "bench"}, Spec: *offer}
	o.Spec.RepoRef.Name, o.Spec.Requesters = "default", []string{tenant}
	_, err = two.hosting.ComputeOffers().Create(b.Context(), o, metav1.CreateOptions{})
	require.NoError(b, err)
	testwait.Until(b, "the offer", func() error {
		o, err := two.hosting.ComputeOffers().Get(b.Context(), o.Name, metav1.GetOptions{})
		if err == nil && !meta.IsStatusConditionTrue(o.Status.Conditions, hosting.ConditionReady) {
			return fmt.Errorf("conditions = %+v, want Ready", o.Status.Conditions)
		}
		return err
	})
	return two
}

// localGuestsDir returns a directory for the local provider. Its guests are stopped when the benchmark
// ends, because guests outlive their controller.
func localGuestsDir(b *testing.B) string {
	b.Helper()
	build(b)
	dir := b.TempDir()
	b.Cleanup(func() {
		p, err := local.New(supervisor.Config{Dir: dir, Agent: program("infra-guest"), StopGuestsOnExit: true}, "did:web:a.example")
		require.NoError(b, err)
		require.NoError(b, p.Close())
	})
	return dir
}

func startInstallation(b *testing.B, pds *testpds.Server, controllerFlags ...string) installation {
	b.Helper()
	password := filepath.Join(b.TempDir(), "password")
	require.NoError(b, os.WriteFile(password, []byte(pds.Accounts[0].Password), 0o600))
	e := startDev(b, "--controller=false", "--pds", pds.URL, "--plc-url", pds.PLCURL, "--identifier", pds.Accounts[0].DID, "--password-file", password)
	e.pds = pds
	log, err := os.Create(filepath.Join(e.dir, "controller.log"))
	require.NoError(b, err)
	controller := exec.Command(program("infra-controller"), append(controllerFlags,
		"--kubeconfig", e.kubeconfig(), "--leader-elect=false", "--events=false", "--allow-private-pds", "--plc-url", pds.PLCURL)...)
	controller.Stdout, controller.Stderr = log, log
	require.NoError(b, controller.Start())
	b.Cleanup(func() {
		_ = controller.Process.Signal(syscall.SIGTERM)
		if err := errors.Join(controller.Wait(), log.Close()); err != nil {
			out, _ := os.ReadFile(log.Name())
			b.Errorf("controller: %v\n%s", err, out)
		}
	})
	return installation{e, controller}
}

func (e *env) kubeconfig() string { return filepath.Join(e.dir, "data", "admin.kubeconfig") }

// cpu returns the CPU time of both API servers and both controllers. It excludes the PDSes and the guests.
func (two *twoInstallations) cpu(b *testing.B) time.Duration {
	b.Helper()
	return two.requester.cpu(b) + two.host.cpu(b) + cpuOf(b, two.requester.controller.Process.Pid) + cpuOf(b, two.host.controller.Process.Pid)
}

// requestShell creates an Infra with one contract, and returns when a command has run in its guest.
func (e *env) requestShell(ctx context.Context, name string) error {
	login, err := e.requestLogin(ctx, name)
	if err != nil {
		return err
	}
	return runCommand(ctx, login)
}

// requestLogin creates an Infra with one contract, and returns the address and credentials of its
// guest.
func (e *env) requestLogin(ctx context.Context, name string) (login client.Config, err error) {
	if err := e.contracts(ctx, name, 1); err != nil {
		return login, err
	}
	c, err := e.reachable(ctx, "infra-"+name+"-c0")
	if err != nil {
		return login, err
	}
	return e.loginTo(ctx, c)
}

// loginTo returns the address and credentials of a ComputeContract's guest.
func (e *env) loginTo(ctx context.Context, c *v1alpha1.ComputeContract) (login client.Config, err error) {
	key, err := newKey()
	if err != nil {
		return login, err
	}
	request := &v1alpha1.SSHCertificateRequest{Spec: v1alpha1.SSHCertificateRequestSpec{PublicKey: string(ssh.MarshalAuthorizedKey(key.PublicKey()))}}
	if err := e.client.SocialwebV1alpha1().RESTClient().Post().Resource("computecontracts").Name(c.Name).SubResource("ssh").Body(request).Do(ctx).Into(request); err != nil {
		return login, err
	}
	certificate, _, _, _, err := ssh.ParseAuthorizedKey([]byte(request.Status.Certificate))
	if err != nil {
		return login, err
	}
	if key, err = ssh.NewCertSigner(certificate.(*ssh.Certificate), key); err != nil {
		return login, err
	}
	return client.Config{Endpoint: c.Status.Endpoint, HostKeys: c.Status.SSHHostKeys, Signer: key}, nil
}

func newKey() (ssh.Signer, error) {
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	return ssh.NewSignerFromKey(private)
}

// runCommand logs in to a guest and runs `infra-guest status`.
func runCommand(ctx context.Context, login client.Config) error {
	guest, err := client.Dial(ctx, login)
	if err != nil {
		return err
	}
	_, err = guest.Status(ctx)
	return errors.Join(err, guest.Close())
}

// remove deletes an Infra, and waits until it and its guests are gone.
func (e *env) remove(ctx context.Context, name string) error {
	infras := e.client.SocialwebV1alpha1().Infras()
	w, err := infras.Watch(ctx, byName(name))
	if err != nil {
		return err
	}
	defer w.Stop()
	if err := infras.Delete(ctx, name, metav1.DeleteOptions{}); err != nil {
		return err
	}
	for event := range w.ResultChan() {
		if event.Type == watch.Deleted {
			return nil
		}
	}
	return errors.New("the watch has ended")
}

// byName selects one object from the server's cache, so that a watch causes no request to the PDS.
func byName(name string) metav1.ListOptions {
	return metav1.ListOptions{FieldSelector: "metadata.name=" + name, ResourceVersion: "0"}
}

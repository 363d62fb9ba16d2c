//go:build e2e

package services

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testinstallation"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

// machineTimeout limits each wait for an emulated machine.
const machineTimeout = 20 * time.Minute

// These functions return the sources of the images that hack/test-service-images.sh builds.
var bareImage, installedImage = pin("services-bare.qcow2"), pin("services-installed.qcow2")

func pin(name string) func() (string, error) {
	return sync.OnceValues(func() (string, error) {
		image, err := installation.PinImage(filepath.Join("..", "..", "bin", "machine", name))
		return image.Source, err
	})
}

// A world has one recipe, the installation of its owner, and two hosts.
type world struct {
	*testinstallation.Installation
	recipe
	api    typed.SocialwebV1alpha1Interface
	hosts  []*host
	client *client
	// controllerFlags are those of the owner's controller.
	controllerFlags []string
	// publicImages makes the registry of a project require no password.
	publicImages bool
	// packImage, if set, replaces the script packPrograms.
	packImage string
	// guest is the guest that served at the end of the last step.
	guest *v1alpha1.ComputeContract
}

// newWorld starts the installations. Both hosts offer guests with the given provider.
func newWorld(t testing.TB, r recipe, provider string) *world {
	pds := testpds.StartDev(t, testpds.Options{Accounts: []string{"alice", "bob", "carol"}})
	w := &world{Installation: testinstallation.New(t, pds, pds.Accounts[0]), recipe: r}
	for _, account := range pds.Accounts[1:] {
		w.hosts = append(w.hosts, startHost(t, testinstallation.New(t, pds, account), w.Account.DID, provider))
	}
	w.controllerFlags = []string{"--controllers=deployments,requester", "--allow-private-guests", "--backup-dir=" + t.TempDir(),
		"--bidders=" + pds.Accounts[1].DID + "," + pds.Accounts[2].DID}
	w.StartServer()
	w.StartController(w.controllerFlags...)
	w.connectAPI(t)
	w.Run(t, "infra", "recovery-key", "export") // A key that nobody has saved is a problem.
	return w
}

func (w *world) connectAPI(t testing.TB) {
	config, err := clientcmd.BuildConfigFromFlags("", w.Kubeconfig())
	require.NoError(t, err)
	config.QPS = -1
	w.api = typed.NewForConfigOrDie(config)
	t.Log("KUBECONFIG=" + w.Kubeconfig())
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(w.Do(t, "", "get", "infras,computecontracts", "-o", "yaml").Out, w.Do(t, "", "infra", "logs", w.name))
		}
	})
}

// start applies a recipe, changes its setting by hand, and starts the client.
func start(t testing.TB, r recipe, provider string) *world {
	w := newWorld(t, r, provider)
	w.Run(t, "apply", "--warnings-as-errors", "-f", filepath.Join(w.Root, "examples", r.name+".yaml"))
	require.Contains(t, w.infra(t, "logs", "--follow"), "is already the newest version")
	w.awaitGuest(t)
	password := w.ssh(t, "("+r.editSetting(handSetting)+" && "+r.applySetting+") >&2 && "+r.printPassword)
	w.client = startClient(t, w, password)
	w.client.awaitWrites(t, w.guest.UID)
	return w
}

// infra runs a command of the plugin on the recipe's Infra. It can take longer than Run allows.
func (w *world) infra(t testing.TB, command string, args ...string) string {
	t.Helper()
	cmd := w.Command(t.Context(), append([]string{"infra", command, w.name}, args...)...)
	var out, messages strings.Builder
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &messages, time.Second
	require.NoError(t, cmd.Start())
	defer time.AfterFunc(machineTimeout, func() { _ = cmd.Process.Kill() }).Stop()
	require.NoError(t, cmd.Wait(), "%s\n%s%s", cmd, &out, &messages)
	t.Logf("%s kubectl infra %s\n%s", time.Now().Format(time.TimeOnly), command, &messages)
	return strings.TrimSpace(out.String())
}

func (w *world) ssh(t testing.TB, script string) string {
	t.Helper()
	return w.infra(t, "ssh", "--", script)
}

// edit applies one operation of a JSON patch below the Infra's spec.
func (w *world) edit(t testing.TB, op, path, value string) {
	t.Helper()
	w.Run(t, "patch", "infra", w.name, "--type=json", "-p", fmt.Sprintf(`[{"op": %q, "path": "/spec/%s", "value": %s}]`, op, path, value))
}

// eventually polls slowly, which leaves the processors to the machines.
func eventually(t testing.TB, what string, ok func() error) {
	t.Helper()
	testwait.Within(t, machineTimeout, what, func() error {
		time.Sleep(time.Second)
		return ok()
	})
}

// awaitGuest waits until only one guest is left and its checks pass, and makes it the world's guest.
func (w *world) awaitGuest(t testing.TB) {
	t.Helper()
	eventually(t, "one healthy guest", func() error {
		list, err := w.api.ComputeContracts().List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		var live []*v1alpha1.ComputeContract
		for _, cc := range list.Items {
			if !cc.Status.Phase.Finished() {
				live = append(live, &cc)
			}
		}
		if len(live) != 1 {
			return fmt.Errorf("the contract has %d guests", len(live))
		}
		w.guest = live[0]
		for _, condition := range []string{v1alpha1.ConditionConfigured, v1alpha1.ConditionHealthy, v1alpha1.ConditionReady} {
			if !meta.IsStatusConditionTrue(w.guest.Status.Conditions, condition) {
				return fmt.Errorf("%s is not %s", w.guest.Name, condition)
			}
		}
		return nil
	})
}

// placement returns the host of the world's guest, and the other host.
func (w *world) placement() (current, other *host) {
	if w.hosts[0].Account.DID == w.guest.Status.Winner {
		return w.hosts[0], w.hosts[1]
	}
	return w.hosts[1], w.hosts[0]
}

// A host is an installation that offers containers or virtual machines.
type host struct {
	*testinstallation.Installation
	address, guests string
}

// lastHost gives each host its own loopback address, so that the hosts do not compete for ports.
var lastHost atomic.Int32

func startHost(t testing.TB, i *testinstallation.Installation, tenant, provider string) *host {
	h := &host{Installation: i, address: fmt.Sprintf("127.0.2.%d", lastHost.Add(1)), guests: filepath.Join(i.Dir, "guests")}
	t.Cleanup(func() { h.cutPower(t) })
	h.StartServer()
	h.startControllers()
	h.RunIn(t, fmt.Sprintf(`{"apiVersion": "hosting.socialweb.computer/v1alpha1", "kind": "ComputeOffer", "metadata": {"name": "machines"},
		"spec": {"repoRef": {"name": "default"}, "provider": %q, %s, "guestsPerRequester": 10, "requesters": [%q]}}`,
		provider, images(t, installedImage), tenant), "create", "-f", "-")
	h.Run(t, "wait", "computeoffer/machines", "--for=condition=Ready", "--timeout="+testwait.Timeout.String())
	return h
}

func (h *host) startControllers() {
	h.StartController("--controllers=bidder,hosting", "--qemu-guests-dir="+h.guests+"/qemu", "--qemu-guests-address="+h.address,
		"--container-guests-dir="+h.guests+"/container", "--container-guests-address="+h.address)
}

// images returns the field of an offer that has one image.
func images(t testing.TB, image func() (string, error)) string {
	source, err := image()
	require.NoError(t, err, "run make e2e-services")
	return fmt.Sprintf(`"images": [{"name": "debian", "source": %q}]`, source)
}

// offer changes a field of the host's offer.
func (h *host) offer(t testing.TB, field string) {
	t.Helper()
	h.Run(t, "patch", "computeoffer/machines", "--type=merge", "-p", `{"spec": {`+field+`}}`)
}

// cutPower ends the host's processes and machines. The host publishes nothing about their end.
func (h *host) cutPower(t testing.TB) {
	h.Crash()
	testwait.Until(t, "the host's machines end", func() error {
		files, err := filepath.Glob("/proc/[0-9]*/cmdline")
		for _, file := range files {
			if command, _ := os.ReadFile(file); strings.Contains(string(command), h.guests+"/") { // the process may have exited
				pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
				err = errors.Join(fmt.Errorf("process %d still runs", pid), syscall.Kill(pid, syscall.SIGKILL))
			}
		}
		return err
	})
}

func (h *host) loseDisks(t testing.TB) {
	dirs, err := supervisor.GuestDirs(h.guests + "/container")
	require.NoError(t, err)
	for _, dir := range dirs {
		require.NoError(t, os.RemoveAll(dir))
	}
}

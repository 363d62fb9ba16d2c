//go:build e2e

package kubernetes

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"reflect"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// reconcile waits until a deployment's only guest reaches the given phase. Like the hosting
// controller, it calls Apply again while the guest is down.
func (w *world) reconcile(p *Provider, d *provider.Deployment, token int64, phase v1alpha1.GuestPhase) provider.Guest {
	w.Helper()
	var g provider.Guest
	testwait.Within(w, w.startTimeout, string(phase), func() error {
		o, err := p.Observe(w.Context(), d.Ref)
		if err != nil || o.Ledger != nil && o.Ledger.Token == token && len(o.Guests) == 1 && !o.Guests[0].Down {
			if err == nil && o.Guests[0].Phase == phase {
				g = o.Guests[0]
				return nil
			}
			return fmt.Errorf("observed %+v, want phase %s: %w", o, phase, err)
		}
		if err := w.apply(p, d, token); err != nil {
			w.Fatal(err)
		}
		return fmt.Errorf("observed %+v before Apply, want phase %s", o, phase)
	})
	return g
}

// await waits until a deployment's only guest reaches the given phase.
func (w *world) await(p *Provider, r provider.Ref, phase v1alpha1.GuestPhase) provider.Guest {
	w.Helper()
	var g provider.Guest
	testwait.Until(w, string(phase), func() error {
		o, err := p.Observe(w.Context(), r)
		if err != nil || len(o.Guests) != 1 || o.Guests[0].Phase != phase {
			return fmt.Errorf("observed %+v, want one guest in phase %s: %w", o, phase, err)
		}
		g = o.Guests[0]
		return nil
	})
	return g
}

// run runs user data in a guest as a requester would, and returns its output.
func (w *world) run(g *provider.Guest, key ssh.Signer, id, userData string) string {
	w.Helper()
	address := net.JoinHostPort(g.Endpoints[0].Address, fmt.Sprint(g.Endpoints[0].Port))
	var c *client.Client
	testwait.Until(w, "an SSH connection to the guest", func() (err error) { // The node's proxy forwards the port shortly after the guest starts.
		c, err = client.Dial(w.Context(), client.Config{Endpoint: address, HostKeys: g.SSHHostKeys, Signer: key})
		if err != nil && !errors.Is(err, client.ErrUnreachable) {
			w.Fatal(err)
		}
		return err
	})
	defer c.Close() //nolint:errcheck // the guest may have ended
	if _, err := c.Configure(w.Context(), guest.Configuration{InstanceID: id, UserData: "#!/bin/sh\n" + userData}); err != nil {
		w.Fatal(err)
	}
	var log bytes.Buffer
	if err := c.Follow(w.Context(), &log); err != nil {
		w.Fatal(err)
	}
	if err := c.Acknowledge(w.Context()); err != nil {
		w.Fatal(err)
	}
	return log.String()
}

// TestGuest checks three properties of a guest:
//   - It keeps its files when its pod is deleted.
//   - It receives the Secrets that its tenant may use.
//   - It stays off after it powers itself off.
//
// The test does not run in parallel, because an emulated machine needs a whole CPU core to boot.
func TestGuest(t *testing.T) {
	t.Run("pod", func(t *testing.T) {
		t.Parallel()
		testGuest(t, newWorld(t), v1alpha1.Workload{Name: "main"})
	})
	t.Run("virtual machine", func(t *testing.T) {
		t.Parallel()
		testGuest(t, newWorldAt(t, "restricted"), machine())
	})
}

func testGuest(t *testing.T, w *world, workload v1alpha1.Workload) {
	t.Helper()
	p, key, other := w.provider(), testguest.NewKey(t), testguest.NewKey(t)
	d := large("web", 1)
	d.Spec.Workloads[0] = workload
	d.Spec.Workloads[0].SecretReferences = []v1alpha1.SecretReference{{Store: "kubernetes", Name: "token", Version: "2"}}
	d.Spec.Workloads[0].Ports = []v1alpha1.WorkloadPort{{Name: "http", Port: 8080}}
	d.Spec.SSHAuthorizedKeys = []string{string(testguest.Line(key))}
	given := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Name: "token", Annotations: map[string]string{annotationTenants: "did:web:b.example.com", annotationVersion: "2"}},
		StringData: map[string]string{"value": "canary"},
	}
	given, err := w.cluster.CoreV1().Secrets(w.namespace).Create(t.Context(), given, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if code, refused := provider.CodeOf(w.apply(p, d, 1)); !refused || code != provider.CodeSecretUnknown {
		t.Errorf("Apply with another tenant's Secret returned code %q, want a refusal with SecretUnknown", code)
	}
	given.Annotations[annotationTenants] += ", " + d.Tenant
	if _, err := w.cluster.CoreV1().Secrets(w.namespace).Update(t.Context(), given, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	first := w.reconcile(p, d, 1, v1alpha1.GuestRunning)
	output := w.run(&first, key, "i-1", `cat /run/secrets/kubernetes/token/value; hostname; echo changed > /etc/motd; echo '#!/bin/sh' > /usr/bin/installed; chmod +x /usr/bin/installed
		echo alice:x:1000:1000::/home/alice:/bin/sh >> /etc/passwd; ls /run/secrets/kubernetes.io /var/run/secrets/kubernetes.io 2>/dev/null
		cat /sys/class/net/eth0/address > /etc/address; sync`)
	if output != "canaryweb-main-0\n" {
		t.Errorf("output = %q, want the Secret's value and the hostname", output)
	}

	w.stop(d.Ref, first.Name)
	if g := w.await(p, d.Ref, v1alpha1.GuestLost); !g.Down && g.Reason != "Stopping" {
		t.Errorf("after its pod was deleted, the guest is %+v, want Down or reason Stopping", g)
	}
	d.Spec.SSHAuthorizedKeys = []string{string(testguest.Line(other))}
	again := w.reconcile(p, d, 2, v1alpha1.GuestRunning)
	if fmt.Sprint(again.Endpoints, again.SSHHostKeys) != fmt.Sprint(first.Endpoints, first.SSHHostKeys) {
		t.Errorf("after a restart, the guest is %+v, want the endpoints and host keys of %+v", again, first)
	}
	if workload.Image != "" {
		if output := w.run(&again, other, "i-address", "cmp /sys/class/net/eth0/address /etc/address && echo same"); output != "same\n" {
			t.Errorf("output = %q, want the MAC address to be the same after a restart", output)
		}
	}
	if output := w.run(&again, other, "i-2", "installed && cat /etc/motd && id -u alice; infra-guest poweroff; exit 3"); !strings.HasPrefix(output, "changed\n1000\n") {
		t.Errorf("output = %q, want the file and the user from before the restart", output)
	}
	for i, what := range []string{"powered off", "powered off, and its pod is gone"} {
		if g := w.reconcile(p, d, int64(3+i), v1alpha1.GuestEnded); g.ExitCode == nil || *g.ExitCode != 3 || g.Down {
			t.Errorf("%s: the guest is %+v, want exit code 3 and Down false", what, g)
		}
		w.stop(d.Ref, first.Name)
		testwait.Until(t, "the pod to be deleted", func() error {
			o, err := p.Observe(t.Context(), d.Ref)
			if err != nil || !o.Guests[0].Down && workload.Image == "" { // A machine's termination status is stored on its claim.
				return fmt.Errorf("observed %+v, want the guest to be down: %w", o, err)
			}
			return nil
		})
	}
}

// TestDiskLost checks that Apply does not recreate a lost disk.
func TestDiskLost(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	p, d := w.provider(), large("web", 1)
	if err := w.apply(p, d, 1); err != nil {
		t.Fatal(err)
	}
	w.stop(d.Ref, "web-main-0")
	claims, name := w.cluster.CoreV1().PersistentVolumeClaims(w.namespace), anchorName(d.Ref)+"-main-0"
	if err := claims.Delete(t.Context(), name, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	testwait.Until(t, "the claim to be deleted", func() error {
		if _, err := claims.Get(t.Context(), name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			return fmt.Errorf("the claim still exists, want NotFound: %w", err)
		}
		return nil
	})
	if err := w.apply(p, d, 2); err != nil {
		t.Fatal(err)
	}
	if g := w.await(p, d.Ref, v1alpha1.GuestLost); !g.DiskLost || g.Reason != provider.CodeDiskLost {
		t.Errorf("the guest is %+v, want DiskLost", g)
	}
	if _, err := claims.Get(t.Context(), name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		t.Errorf("getting the lost claim returned %v, want NotFound", err)
	}
}

// TestDroppedGuest checks that removing a guest from the plan deletes all of its objects and no
// others.
func TestDroppedGuest(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	p, d := w.provider(), large("web", 1)
	if err := w.apply(p, d, 1); err != nil {
		t.Fatal(err)
	}
	one := w.inventory(p, d.Ref)
	if err := w.apply(p, large("web", 2), 2); err != nil {
		t.Fatal(err)
	}
	if two := w.inventory(p, d.Ref); len(one) != 4 || len(two) != 8 {
		t.Errorf("one guest has the objects %v and two guests have %v, want 4 and 8 objects", one, two)
	}
	if err := w.apply(p, d, 3); err != nil {
		t.Fatal(err)
	}
	if got := w.inventory(p, d.Ref); !reflect.DeepEqual(got, one) {
		t.Errorf("the objects are %v, want %v", got, one)
	}
}

// TestUsersAndRuntime checks that a guest's root user has no privileges on the node unless
// HostUsers is set. It also checks that pods use the configured runtime class.
func TestUsersAndRuntime(t *testing.T) {
	t.Parallel()
	for what, config := range map[string]Config{"user namespace": {}, "host users": {HostUsers: true}, "runtime class": {RuntimeClass: "other"}} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			w, key := newWorld(t), testguest.NewKey(t)
			w.config.HostUsers, w.config.RuntimeClass = config.HostUsers, config.RuntimeClass
			p, d := w.provider(), large("web", 1)
			d.Spec.Workloads[0].CPU, d.Spec.SSHAuthorizedKeys = nil, []string{string(testguest.Line(key))}
			if err := w.apply(p, d, 1); err != nil {
				t.Fatal(err)
			}
			g := w.await(p, d.Ref, v1alpha1.GuestRunning)
			output := strings.Fields(w.run(&g, key, "i-1", "cat /proc/self/uid_map")) // UID in the guest, UID on the node, length
			if len(output) != 3 || output[0] != "0" || (output[1] == "0") != config.HostUsers {
				t.Errorf("uid_map = %v, want root to map to the node's root only with HostUsers", output)
			}
			pods, err := w.cluster.CoreV1().Pods(w.namespace).List(t.Context(), metav1.ListOptions{})
			if err != nil || ptr.Deref(pods.Items[0].Spec.RuntimeClassName, "") != config.RuntimeClass {
				t.Errorf("pods = %+v, %v, want runtime class %q", pods.Items, err, config.RuntimeClass)
			}
		})
	}
}

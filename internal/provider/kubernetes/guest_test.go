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

// bring a deployment's only guest to a phase: as the hosting controller does, an order is given again
// where it is down.
func (w *world) bring(p *Provider, d *provider.Deployment, token int64, phase v1alpha1.GuestPhase) provider.Guest {
	w.Helper()
	var g provider.Guest
	testwait.Within(w, w.patience, string(phase), func() error {
		o, err := p.Observe(w.Context(), d.Ref)
		if err != nil || o.Ledger != nil && o.Ledger.Token == token && len(o.Guests) == 1 && !o.Guests[0].Down {
			if err == nil && o.Guests[0].Phase == phase {
				g = o.Guests[0]
				return nil
			}
			return fmt.Errorf("%+v, %w", o, err)
		}
		if err := w.apply(p, d, token); err != nil {
			w.Fatal(err)
		}
		return fmt.Errorf("%+v", o)
	})
	return g
}

// await a phase of the only guest of a deployment.
func (w *world) await(p *Provider, r provider.Ref, phase v1alpha1.GuestPhase) provider.Guest {
	w.Helper()
	var g provider.Guest
	testwait.Until(w, string(phase), func() error {
		o, err := p.Observe(w.Context(), r)
		if err != nil || len(o.Guests) != 1 || o.Guests[0].Phase != phase {
			return fmt.Errorf("%+v, %w", o, err)
		}
		g = o.Guests[0]
		return nil
	})
	return g
}

// run user data in a guest, as its requester, and return what it has written.
func (w *world) run(g *provider.Guest, key ssh.Signer, id, userData string) string {
	w.Helper()
	address := net.JoinHostPort(g.Endpoints[0].Address, fmt.Sprint(g.Endpoints[0].Port))
	var c *client.Client
	testwait.Until(w, "the way to a guest that answers", func() (err error) { // the node's proxy learns it a moment later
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

// A guest is a machine, also where it is a pod: what it installs and changes lasts when its pod goes,
// it has the secrets that its tenant may have, and once it has powered itself off it stays so.
// Not beside other tests: an emulated machine needs a core to start.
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
		t.Errorf("another tenant's secret: %q", code)
	}
	given.Annotations[annotationTenants] += ", " + d.Tenant
	if _, err := w.cluster.CoreV1().Secrets(w.namespace).Update(t.Context(), given, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	first := w.bring(p, d, 1, v1alpha1.GuestRunning)
	said := w.run(&first, key, "i-1", `cat /run/secrets/kubernetes/token/value; hostname; echo changed > /etc/motd; echo '#!/bin/sh' > /usr/bin/installed; chmod +x /usr/bin/installed
		echo alice:x:1000:1000::/home/alice:/bin/sh >> /etc/passwd; ls /run/secrets/kubernetes.io /var/run/secrets/kubernetes.io 2>/dev/null
		cat /sys/class/net/eth0/address > /etc/address; sync`)
	if said != "canaryweb-main-0\n" {
		t.Errorf("the guest says %q", said)
	}

	w.stop(d.Ref, first.Name)
	if g := w.await(p, d.Ref, v1alpha1.GuestLost); !g.Down && g.Reason != "Stopping" {
		t.Errorf("stopped: %+v", g)
	}
	d.Spec.SSHAuthorizedKeys = []string{string(testguest.Line(other))}
	again := w.bring(p, d, 2, v1alpha1.GuestRunning)
	if fmt.Sprint(again.Endpoints, again.SSHHostKeys) != fmt.Sprint(first.Endpoints, first.SSHHostKeys) {
		t.Errorf("it is reached by %+v, was by %+v", again, first)
	}
	if workload.Image != "" {
		if said := w.run(&again, other, "i-address", "cmp /sys/class/net/eth0/address /etc/address && echo same"); said != "same\n" {
			t.Errorf("its MAC address: %q", said)
		}
	}
	if said := w.run(&again, other, "i-2", "installed && cat /etc/motd && id -u alice; infra-guest poweroff; exit 3"); !strings.HasPrefix(said, "changed\n1000\n") {
		t.Errorf("it has lost something: %q", said)
	}
	for i, what := range []string{"powered off", "powered off, and its pod is gone"} {
		if g := w.bring(p, d, int64(3+i), v1alpha1.GuestEnded); g.ExitCode == nil || *g.ExitCode != 3 || g.Down {
			t.Errorf("%s: %+v", what, g)
		}
		w.stop(d.Ref, first.Name)
		testwait.Until(t, "the end of the pod", func() error {
			o, err := p.Observe(t.Context(), d.Ref)
			if err != nil || !o.Guests[0].Down && workload.Image == "" { // the end of a machine is on its disk
				return fmt.Errorf("%+v, %w", o, err)
			}
			return nil
		})
	}
}

// A disk that is lost isn't made anew.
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
	testwait.Until(t, "the end of the disk", func() error {
		if _, err := claims.Get(t.Context(), name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
			return fmt.Errorf("it is there: %w", err)
		}
		return nil
	})
	if err := w.apply(p, d, 2); err != nil {
		t.Fatal(err)
	}
	if g := w.await(p, d.Ref, v1alpha1.GuestLost); !g.DiskLost || g.Reason != provider.CodeDiskLost {
		t.Errorf("guest %+v", g)
	}
	if _, err := claims.Get(t.Context(), name, metav1.GetOptions{}); !apierrors.IsNotFound(err) {
		t.Errorf("there is another disk: %v", err)
	}
}

// A guest that a plan drops loses all that it had, and the others nothing.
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
		t.Errorf("one has %v, two have %v", one, two)
	}
	if err := w.apply(p, d, 3); err != nil {
		t.Fatal(err)
	}
	if is := w.inventory(p, d.Ref); !reflect.DeepEqual(is, one) {
		t.Errorf("there is %v, want %v", is, one)
	}
}

// Root of a guest is nobody on its node, unless the node can't do that; and another runtime runs it
// where that was asked for.
func TestUsersAndRuntime(t *testing.T) {
	t.Parallel()
	for what, config := range map[string]Config{"nobody": {}, "root": {HostUsers: true}, "by another runtime": {RuntimeClass: "other"}} {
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
			said := strings.Fields(w.run(&g, key, "i-1", "cat /proc/self/uid_map")) // from, to, how many
			if len(said) != 3 || said[0] != "0" || (said[1] == "0") != config.HostUsers {
				t.Errorf("the guest's users are %v of its node", said)
			}
			pods, err := w.cluster.CoreV1().Pods(w.namespace).List(t.Context(), metav1.ListOptions{})
			if err != nil || ptr.Deref(pods.Items[0].Spec.RuntimeClassName, "") != config.RuntimeClass {
				t.Errorf("its pod is %+v, %v", pods.Items, err)
			}
		})
	}
}

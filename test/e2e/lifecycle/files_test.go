//go:build e2e

package lifecycle

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/cert"

	"socialweb.computer/infra-apiserver/internal/testutil/testplane"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// The server picks up replaced certificate files without a restart and without dropping a watch.
func TestCertificateFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	// Replace the files in the same way that the kubelet updates a mounted Secret. Write a new
	// directory, switch a symlink to it, and remove the old directory. The removal makes the server
	// reload the files.
	exchange := func(name string) []byte {
		t.Helper()
		pair, err := plane.ServingAuthority().Serving(harness.ServerName)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
			t.Fatal(err)
		}
		for file, content := range map[string][]byte{"tls.crt": pair.Cert, "tls.key": pair.Key} {
			if err := os.WriteFile(filepath.Join(dir, name, file), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		next := filepath.Join(dir, "next")
		if err := os.Symlink(name, next); err != nil {
			t.Fatal(err)
		}
		data := filepath.Join(dir, "data")
		old, _ := os.Readlink(data) // old is empty on the first call.
		if err := os.Rename(next, data); err != nil {
			t.Fatal(err)
		}
		if old != "" {
			if err := os.RemoveAll(filepath.Join(dir, old)); err != nil {
				t.Fatal(err)
			}
		}
		return pair.Cert
	}
	exchange("first")
	g := plane.Guest(t, harness.GuestOptions{OwnCertificate: true, Flags: []string{
		"--tls-cert-file=" + filepath.Join(dir, "data", "tls.crt"), "--tls-private-key-file=" + filepath.Join(dir, "data", "tls.key"),
		"--shutdown-watch-termination-grace-period=1s",
	}})
	harness.Eventually(t, g.Ready)
	infras := harness.NewClients(t, g.Direct(plane.Config())).Infra.SocialwebV1alpha1().Infras()
	w, err := infras.Watch(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Stop)
	second := exchange("second")
	harness.Eventually(t, func(ctx context.Context) error {
		c, err := g.Certificate(ctx)
		if err != nil {
			return err
		}
		if served, err := cert.EncodeCertificates(c); err != nil || !bytes.Equal(served, second) {
			return fmt.Errorf("the first certificate is still served: %w", err)
		}
		return nil
	})
	if _, err := infras.Create(t.Context(), harness.NewInfra("one"), metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	if e, open := <-w.ResultChan(); !open || e.Type != "ADDED" {
		t.Errorf("watch event = %v, open = %t; want ADDED on an open watch", e, open)
	}
}

// C39: In this test, a new CA signs the front proxy's certificate. The server must reject that
// certificate at first. After the CA is added to the cluster's configuration, the server must
// accept the certificate without a restart. A watch that was opened with the old certificate must
// continue.
func TestFrontProxyAuthority(t *testing.T) {
	t.Parallel()
	g := plane.Guest(t, harness.GuestOptions{})
	harness.Eventually(t, g.Ready)
	authority, err := testplane.NewAuthority("next-front-proxy")
	if err != nil {
		t.Fatal(err)
	}
	pair, err := authority.Client("front-proxy-client")
	if err != nil {
		t.Fatal(err)
	}
	old := proxyStatus(t, g, plane.FrontProxy(t, "front-proxy-client"))
	next := proxyStatus(t, g, pair)
	if status := old(t.Context()); status != http.StatusOK {
		t.Fatalf("status with the current proxy certificate = %d, want 200", status)
	}
	if status := next(t.Context()); status != http.StatusForbidden && status != http.StatusUnauthorized {
		t.Fatalf("status with an untrusted proxy certificate = %d, want 401 or 403", status)
	}
	watch := proxied(t, g, plane.FrontProxy(t, "front-proxy-client"))
	resp, err := watch.get(t.Context(), "?watch=1&resourceVersion=0")
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("watch with the old proxy certificate: got %v, %v; want 200", resp, err)
	}
	defer resp.Body.Close() //nolint:errcheck // the body is only read
	maps := plane.Admin().Core.CoreV1().ConfigMaps(metav1.NamespaceSystem)
	const name, key = "extension-apiserver-authentication", "requestheader-client-ca-file"
	m, err := maps.Get(t.Context(), name, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	put := func(ctx context.Context, pem string) {
		t.Helper()
		if _, err := maps.Patch(ctx, name, types.MergePatchType, []byte(fmt.Sprintf(`{"data": {%q: %q}}`, key, pem)), metav1.PatchOptions{}); err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(func() { put(context.WithoutCancel(t.Context()), m.Data[key]) })
	put(t.Context(), m.Data[key]+string(authority.PEM))
	harness.Eventually(t, func(ctx context.Context) error {
		if status := next(ctx); status != http.StatusOK {
			return fmt.Errorf("status with the new proxy certificate = %d, want 200", status)
		}
		return nil
	})
	if status := old(t.Context()); status != http.StatusOK {
		t.Errorf("status with the old proxy certificate during the overlap = %d, want 200", status)
	}
	if _, err := harness.NewClients(t, g.Direct(plane.Config())).Infra.SocialwebV1alpha1().Infras().Create(t.Context(), harness.NewInfra("one"), metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(resp.Body).ReadString('\n'); err != nil || !strings.Contains(line, `"ADDED"`) || !strings.Contains(line, `"name":"one"`) {
		t.Errorf("the open watch returned %q, %v; want an ADDED event", line, err)
	}
}

// proxy imitates the front proxy. It sends requests for Infras to a server, on behalf of an admin.
type proxy struct {
	client *http.Client
	path   string
}

func proxied(t *testing.T, g *harness.Guest, pair testplane.Pair) proxy {
	t.Helper()
	c := g.Direct(plane.ConfigWith(pair))
	client, err := rest.HTTPClientFor(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.CloseIdleConnections)
	return proxy{client, c.Host + "/apis/socialweb.computer/v1alpha1/infras"}
}

func (p proxy) get(ctx context.Context, query string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.path+query, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header.Set("X-Remote-User", "somebody")
	req.Header.Set("X-Remote-Group", "system:masters")
	return p.client.Do(req)
}

// proxyStatus returns a function that imitates the front proxy. The function sends a request on a
// new connection, and returns the status code. It returns 0 if there is no response.
func proxyStatus(t *testing.T, g *harness.Guest, pair testplane.Pair) func(context.Context) int {
	t.Helper()
	return func(ctx context.Context) int {
		p := proxied(t, g, pair)
		defer p.client.CloseIdleConnections()
		resp, err := p.get(ctx, "")
		if err != nil {
			return 0
		}
		_ = resp.Body.Close()
		return resp.StatusCode
	}
}

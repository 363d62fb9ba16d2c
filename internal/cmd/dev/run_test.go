package dev_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/cmd/dev"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testetcd"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A restart keeps the data, the account and the credentials, even if the ports change.
func TestRestartKeepsData(t *testing.T) {
	dir := t.TempDir()
	d := testdev.Start(t, testdev.Options{DataDir: dir})
	first := d.PDS
	made, err := d.Client.SocialwebV1alpha1().Infras().Create(t.Context(), &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "a"}}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	store := "etcd"
	if testetcd.OnPostgres() {
		store = "database"
	}
	for _, step := range []string{store, "PDS", "certificates", "API server", "AtprotoRepo default", "ready"} {
		if !strings.Contains(d.Out.String(), "\n"+step+" ") && !strings.HasPrefix(d.Out.String(), step+" ") {
			t.Errorf("no step %q in %s", step, d.Out)
		}
	}
	admin, err := os.ReadFile(filepath.Join(dir, "pki", "admin.crt"))
	if err != nil {
		t.Fatal(err)
	}
	d.Stop(t)

	d = testdev.Start(t, testdev.Options{DataDir: dir})
	if d.PDS.DID != first.DID || d.PDS.Handle != first.Handle {
		t.Errorf("account = %+v, want %+v", d.PDS, first)
	}
	again, err := d.Client.SocialwebV1alpha1().Infras().Get(t.Context(), "a", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if again.UID != made.UID {
		t.Errorf("UID = %s, want %s", again.UID, made.UID)
	}
	if now, err := os.ReadFile(filepath.Join(dir, "pki", "admin.crt")); err != nil || !bytes.Equal(now, admin) {
		t.Errorf("the admin's certificate changed (%v)", err)
	}
	repo, err := d.Client.SocialwebV1alpha1().AtprotoRepos().Get(t.Context(), "default", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if repo.Spec.PDS != d.PDS.URL {
		t.Errorf("the AtprotoRepo's spec.pds = %s, want %s", repo.Spec.PDS, d.PDS.URL)
	}
}

// The dev server writes files that let scripts reach the API server and the PDS. Only the Unix user
// who owns the files can read them.
func TestFilesForScripts(t *testing.T) {
	dir := t.TempDir()
	d := testdev.Start(t, testdev.Options{DataDir: dir})
	b, err := os.ReadFile(filepath.Join(dir, "pds.json"))
	if err != nil {
		t.Fatal(err)
	}
	var info map[string]string
	if err := json.Unmarshal(b, &info); err != nil {
		t.Fatal(err)
	}
	if info["url"] != d.PDS.URL || info["did"] != d.PDS.DID || info["handle"] != d.PDS.Handle || !filepath.IsAbs(info["passwordFile"]) {
		t.Errorf("pds.json = %v, want the account's URL, DID and handle, and an absolute password path", info)
	}
	secret := []string{
		"pds.json", "admin.kubeconfig", info["passwordFile"], "pki/ca.key", "pki/admin.key", "pki/server.key",
		"credentials/default/default/password", "credentials/default/default/pds",
	}
	for _, f := range secret {
		if !filepath.IsAbs(f) {
			f = filepath.Join(dir, f)
		}
		if st, err := os.Stat(f); err != nil || st.Mode().Perm() != 0o600 {
			t.Errorf("%s: got %v, %v, want the mode 0600", f, st, err)
		}
	}
}

// Each startup error names the flag or address that the user must change.
func TestStartupErrors(t *testing.T) {
	var lc net.ListenConfig
	taken, err := lc.Listen(t.Context(), "tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close() //nolint:errcheck // the listener only occupies the port
	port := taken.Addr().(*net.TCPAddr).Port
	pds := testpds.StartDev(t, testpds.Options{})
	wrong := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(wrong, []byte("not-the-password"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		change func(*dev.Options)
		want   []string
	}{
		"the API server's port is taken": {func(o *dev.Options) { o.Port = port }, []string{"--secure-port", "in use"}},
		"the PDS's port is taken":        {func(o *dev.Options) { o.PDSPort = port }, []string{"--pds-port", "in use"}},
		"an invalid port":                {func(o *dev.Options) { o.Port = 70000 }, []string{"--secure-port"}},
		"--pds without login":            {func(o *dev.Options) { o.PDS = pds.URL }, []string{"--identifier", "--password-file"}},
		"no data directory":              {func(o *dev.Options) { o.DataDir = "" }, []string{"--data-dir"}},
		"no password file": {func(o *dev.Options) {
			o.PDS, o.Identifier, o.PasswordFile = pds.URL, "alice.test", filepath.Join(t.TempDir(), "none")
		}, []string{"--password-file"}},
		"a wrong password": {func(o *dev.Options) {
			o.PDS, o.Identifier, o.PasswordFile = pds.URL, pds.Accounts[0].DID, wrong
		}, []string{"log in", "not authorized", "--password-file"}},
		"an unreachable PDS": {func(o *dev.Options) {
			o.PDS, o.Identifier, o.PasswordFile = "http://127.0.0.1:1", "alice.test", wrong
		}, []string{"127.0.0.1:1"}},
	} {
		t.Run(name, func(t *testing.T) {
			o := dev.NewOptions()
			o.DataDir, o.Port, o.PDSPort, o.Out = t.TempDir(), 0, 0, io.Discard
			c.change(o)
			err := dev.Run(t.Context(), o)
			if err == nil {
				t.Fatal("Run succeeded, want an error")
			}
			for _, want := range c.want {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%q lacks %q", err, want)
				}
			}
			if strings.Contains(err.Error(), "not-the-password") {
				t.Errorf("%q contains the password", err)
			}
		})
	}
	t.Run("two servers with one data directory", func(t *testing.T) {
		dir := t.TempDir()
		testdev.Start(t, testdev.Options{DataDir: dir})
		o := dev.NewOptions()
		o.DataDir, o.Port, o.PDSPort, o.Out = dir, 0, 0, io.Discard
		if err := dev.Run(t.Context(), o); !errors.Is(err, installation.ErrLocked) {
			t.Errorf("second server: Run = %v, want ErrLocked", err)
		}
	})
}

// The dev server must work with an external PDS. The first start saves the account's DID. After
// that, the server must be able to start even while the PDS is down.
func TestExternalPDS(t *testing.T) {
	data := t.TempDir()
	pds := testpds.StartDev(t, testpds.Options{DataDir: t.TempDir()})
	d := testdev.Start(t, testdev.Options{DataDir: data, PDS: pds})
	infras := d.Client.SocialwebV1alpha1().Infras()
	made, err := infras.Create(t.Context(), &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "a"}}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if d.PDS.DID != pds.Accounts[0].DID || made.Status.Record == nil {
		t.Errorf("account = %s, record = %v, want the external account and a record", d.PDS.DID, made.Status.Record)
	}
	for file, want := range map[string]string{"identifier": d.PDS.DID, "pds": pds.URL} {
		b, err := os.ReadFile(filepath.Join(data, "credentials", "default", "default", file))
		if err != nil || strings.TrimSpace(string(b)) != want {
			t.Errorf("%s = %q, %v, want %q", file, b, err, want)
		}
	}
	d.Stop(t)
	pds.Stop()

	d = testdev.Start(t, testdev.Options{DataDir: data, PDS: pds, PDSUnavailable: true})
	if !strings.Contains(d.Out.String(), "is not ready yet (NotReachable)") {
		t.Errorf("the startup output does not report the unreachable PDS: %s", d.Out)
	}
	infras = d.Client.SocialwebV1alpha1().Infras()
	again, err := infras.Get(t.Context(), "a", metav1.GetOptions{ResourceVersion: "0"})
	if err != nil || again.UID != made.UID {
		t.Errorf("cached read = %v, %v, want the original object", again, err)
	}
	// Use MaxRetries(0), because the client would otherwise retry after a response with a
	// Retry-After header.
	raw := d.Client.SocialwebV1alpha1().RESTClient()
	if err := raw.Get().Resource("infras").Name("a").MaxRetries(0).Do(t.Context()).Error(); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("consistent read: got %v, want 503", err)
	}
	body := []byte(`{"apiVersion":"socialweb.computer/v1alpha1","kind":"Infra","metadata":{"name":"b"}}`)
	if err := raw.Post().Resource("infras").Body(body).MaxRetries(0).Do(t.Context()).Error(); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("create: got %v, want 503", err)
	}
}

package export_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/kcp/export"
	"socialweb.computer/infra-apiserver/internal/testutil/testkcp"
)

func newClient(t *testing.T, c *rest.Config) *export.Client {
	t.Helper()
	client, err := export.New(c, testkcp.Export)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.CloseIdle)
	return client
}

// If an export has a permission claim on apibindings, kcp also lists the bindings of other exports.
// Such an export may have the same name and be in another workspace. BindingsIn must omit the
// bindings of all other exports.
func TestOtherExportsBindings(t *testing.T) {
	k := testkcp.Start(t, 1)
	k.Shard(0).Bind("w", true)
	binding := func(name, export, cluster string) string {
		return fmt.Sprintf(`{"metadata":{"name":%q},"spec":{"reference":{"export":{"name":%q}}},"status":{"apiExportClusterName":%q}}`, name, export, cluster)
	}
	k.Fail(func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.HasSuffix(r.URL.Path, "/apibindings") {
			return false
		}
		fmt.Fprintf(w, `{"kind":"APIBindingList","items":[%s]}`, strings.Join([]string{
			binding("ours", testkcp.Export, testkcp.Provider), binding("beginning", testkcp.Export, ""),
			binding("elsewhere", testkcp.Export, "2other"), binding("another", "widgets", testkcp.Provider), `{"metadata":{"name":"none"}}`,
		}, ","))
		return true
	})
	client := newClient(t, k.Config)
	all, err := client.BindingsIn(t.Context(), k.Shard(0).URL(), export.AllWorkspaces)
	if err != nil || len(all) != 2 || all[0].Name != "ours" || all[1].Name != "beginning" {
		t.Errorf("BindingsIn = %+v, %v; want the bindings ours and beginning", all, err)
	}
	if got := client.Provider(k.Shard(0).URL()); got != testkcp.Provider {
		t.Errorf("Provider = %q, want %q", got, testkcp.Provider)
	}
	if got := client.Provider("https://kcp.example/services/other"); got != "" {
		t.Errorf("Provider of an unrelated URL = %q, want an empty string", got)
	}
}

// The TLS server name in a kubeconfig applies only to the kubeconfig's own server, not to the
// shards.
func TestServerNameDoesNotApplyToShards(t *testing.T) {
	k := testkcp.Start(t, 1)
	k.Shard(0).Bind("w", true)
	c := rest.CopyConfig(k.Config)
	c.ServerName = "example.com" // The test certificate is also valid for this name.
	client := newClient(t, c)
	slice, err := client.Slice(t.Context())
	if err != nil || len(slice.URLs) != 1 || slice.Incomplete != nil {
		t.Fatalf("Slice = %+v, %v; want a complete slice with one URL", slice, err)
	}
	if all, err := client.BindingsIn(t.Context(), slice.URLs[0], "w"); err != nil || len(all) != 1 {
		t.Errorf("got %d bindings and error %v, want 1 binding", len(all), err)
	}
	c.ServerName = "kcp.example"
	if _, err := newClient(t, c).Slice(t.Context()); err == nil {
		t.Error("a certificate for another name was accepted")
	}
	if _, err := newClient(t, &rest.Config{Host: k.Config.Host, BearerToken: testkcp.Token}).Slice(t.Context()); err == nil {
		t.Error("a certificate from an untrusted CA was accepted")
	}
}

// If a request fails, the error preserves the server's Status. If the response is not a valid
// Status, the error has the cause UnexpectedServerResponse and does not contain the response body.
func TestErrors(t *testing.T) {
	k := testkcp.Start(t, 1)
	client := newClient(t, k.Config)
	const secret = "hunter2"
	for _, c := range []struct {
		name  string
		f     func(http.ResponseWriter)
		is    func(error) bool
		ours  bool
		wants string
	}{
		{"refused", func(w http.ResponseWriter) {
			testkcp.Refuse(w, apierrors.NewForbidden(metav1.SchemeGroupVersion.WithResource("x").GroupResource(), "n", errors.New("denied")))
		}, apierrors.IsForbidden, false, "denied"},
		{"plain error from a proxy", func(w http.ResponseWriter) { http.Error(w, secret, http.StatusNotFound) }, apierrors.IsNotFound, true, ""},
		{"Status with the wrong code", func(w http.ResponseWriter) {
			http.Error(w, `{"kind":"Status","status":"Failure","code":404}`, http.StatusBadGateway)
		}, nil, true, ""},
		{"no JSON", func(w http.ResponseWriter) { fmt.Fprint(w, secret) }, nil, false, "not the expected JSON"},
		{"other JSON", func(w http.ResponseWriter) { fmt.Fprintf(w, `{"a":%q}`, secret) }, nil, false, "not the expected JSON"},
		{"oversized response", func(w http.ResponseWriter) { _, _ = w.Write(make([]byte, 33<<20)) }, nil, false, "larger than"},
	} {
		k.Fail(func(w http.ResponseWriter, _ *http.Request) bool {
			c.f(w)
			return true
		})
		var into struct{ A int }
		err := client.Get(t.Context(), k.Shard(0).URL()+"/x", &into)
		if err == nil || c.is != nil && !c.is(err) || !strings.Contains(err.Error(), c.wants) || strings.Contains(err.Error(), secret) {
			t.Errorf("%s: unexpected error %v", c.name, err)
		}
		if apierrors.HasStatusCause(err, metav1.CauseTypeUnexpectedServerResponse) != c.ours {
			t.Errorf("%s: has the cause UnexpectedServerResponse = %t, want the opposite", c.name, !c.ours)
		}
	}
	if _, err := export.New(k.Config, "A/b"); err == nil {
		t.Error("an invalid export name was accepted")
	}
}

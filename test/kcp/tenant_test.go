package kcp

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testinfra"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
	v1alpha1client "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

const (
	// repoName is the name of every tenant's AtprotoRepo.
	repoName = "main"
	// collection is the atproto collection of Infra records.
	collection = "computer.socialweb.infra"
)

// tenant is a client for a workspace that has bound the APIExport. Each such workspace has its own
// atproto account, which stores the workspace's records.
type tenant struct {
	*shard
	base    string // the path prefix of the workspace
	name    string
	account *testpds.Client
	client  v1alpha1client.SocialwebV1alpha1Interface
}

// workspace returns a tenant that has no AtprotoRepo.
func (e *env) workspace(t testing.TB, name string) *tenant {
	t.Helper()
	return e.shard.workspace(t, name)
}

func (s *shard) workspace(t testing.TB, name string) *tenant {
	t.Helper()
	clients, err := versioned.NewForConfigAndClient(&rest.Config{Host: "https://" + kcpHost, QPS: -1},
		&http.Client{Transport: proxy{s, name}})
	if err != nil {
		t.Fatal(err)
	}
	return &tenant{shard: s, base: prefix + "/clusters/" + name, name: name, client: clients.SocialwebV1alpha1()}
}

// tenant returns a workspace whose default AtprotoRepo uses a new account. It creates the
// AtprotoRepo through the shard endpoint.
func (e *env) tenant(t testing.TB, name string) *tenant {
	t.Helper()
	w := e.workspace(t, name)
	w.account = e.account(t)
	e.mount(t, w)
	return w
}

// mount makes the tenant's account the default repository of its workspace.
func (e *env) mount(t testing.TB, w *tenant) {
	t.Helper()
	e.credential(t, w.name, repoName, w.account)
	if _, err := w.client.AtprotoRepos().Create(t.Context(), &v1alpha1.AtprotoRepo{
		ObjectMeta: metav1.ObjectMeta{Name: repoName},
		Spec: v1alpha1.AtprotoRepoSpec{
			DID: w.account.DID, PDS: e.pds.URL, Default: true,
			CredentialsRef: &v1alpha1.CredentialsReference{Name: repoName},
		},
	}, metav1.CreateOptions{}); err != nil {
		t.Fatalf("workspace %s: %v", w.name, err)
	}
	w.awaitRepo(t, v1alpha1.ConditionReady, metav1.ConditionTrue)
}

// credential stores an account's password for a workspace.
func (e *env) credential(t testing.TB, workspace, name string, a *testpds.Client) {
	t.Helper()
	dir := filepath.Join(e.data, "credentials", workspace, name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for file, content := range map[string]string{"identifier": a.DID, "password": a.Password, "pds": e.pds.URL} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitRepo waits until a condition of the tenant's AtprotoRepo has the given status.
func (w *tenant) awaitRepo(t testing.TB, condition string, status metav1.ConditionStatus) {
	t.Helper()
	testinfra.AwaitRepo(t, w.client.AtprotoRepos(), repoName, condition, status)
}

// path converts a path within the workspace to the absolute path of the shard's request.
func (w *tenant) path(inner string) string { return w.base + inner }

// do sends a request to a path of the workspace.
func (w *tenant) do(t testing.TB, r request) response {
	t.Helper()
	r.path = w.path(r.path)
	return w.shard.do(t, r)
}

// send is like the method named "do", but repeats the request if the server asks for a retry. The
// server asks for a retry when the PDS is slow. A response whose status code is listed in the
// argument "wanted" is returned without a retry.
func (w *tenant) send(t testing.TB, r request, wanted ...int) (a response) {
	t.Helper()
	resent := false
	waitFor(t, "a response", func() error {
		if a = w.do(t, r); a.later() && !contains(wanted, a.status) {
			resent = true
			return a.err()
		}
		return nil
	})
	a.resent = resent
	return a
}

// The method named "must" is like send, but requires the request to succeed. A retry can fail
// because the first attempt has already taken effect. The method therefore accepts two errors after
// a retry:
//   - Conflict, for a create or update request. The method then reads the object and returns it.
//   - NotFound, for a delete request.
func (w *tenant) must(t testing.TB, r request) response {
	t.Helper()
	a := w.send(t, r)
	path, _, _ := strings.Cut(r.path, "?")
	switch {
	case a.status < http.StatusMultipleChoices:
		return a
	case a.resent && r.method == http.MethodPost && a.status == http.StatusConflict:
		a = w.must(t, request{path: path + "/" + nameOf(t, r.body)})
		a.status, a.resent = http.StatusCreated, true
		return a
	case a.resent && r.method == http.MethodPut && a.status == http.StatusConflict:
		a = w.must(t, request{path: path})
		a.resent = true
		return a
	case a.resent && r.method == http.MethodDelete && a.status == http.StatusNotFound:
		return a
	}
	t.Fatalf("%s %s in %s: %d %s", r.method, r.path, w.name, a.status, a.body)
	return a
}

// nameOf returns the name of the object in a request body.
func nameOf(t testing.TB, body any) string {
	t.Helper()
	text, ok := body.(string)
	if !ok {
		text = encode(t, body)
	}
	return decode[object](t, text).Name
}

// refused sends a request that must fail with the given status. The error message must contain each
// of the words.
func (w *tenant) refused(t testing.TB, r request, status int, words ...string) response {
	t.Helper()
	a := w.send(t, r, status)
	if a.status != status || a.fault.Status != metav1.StatusFailure || int(a.fault.Code) != status {
		t.Errorf("%s %s in %s: %d %s, want %d", r.method, r.path, w.name, a.status, a.body, status)
	}
	for _, word := range words {
		if !strings.Contains(a.fault.Message, word) {
			t.Errorf("%s %s in %s: %q lacks %q", r.method, r.path, w.name, a.fault.Message, word)
		}
	}
	return a
}

// awaitGone waits until a path returns 404.
func (w *tenant) awaitGone(t testing.TB, path string) {
	t.Helper()
	waitFor(t, "the deletion of "+path, func() error {
		if a := w.do(t, request{path: path}); a.status != http.StatusNotFound {
			return fmt.Errorf("%d %s", a.status, a.body)
		}
		return nil
	})
}

// infra reads an Infra from the server, using a consistent read.
func (w *tenant) infra(t testing.TB, name string) *v1alpha1.Infra {
	t.Helper()
	out, err := w.client.Infras().Get(t.Context(), name, metav1.GetOptions{})
	if err != nil {
		t.Fatalf("get %s in %s: %v", name, w.name, err)
	}
	return out
}

// create creates an Infra.
func (w *tenant) create(t testing.TB, name, description string) *v1alpha1.Infra {
	t.Helper()
	out := decode[v1alpha1.Infra](t, w.must(t, request{method: http.MethodPost, path: infras, body: newInfra(name, description)}).body)
	return &out
}

// remove deletes an Infra.
func (w *tenant) remove(t testing.TB, name string) {
	t.Helper()
	w.must(t, request{method: http.MethodDelete, path: infras + "/" + name})
}

// change edits the current version of an Infra, and retries on conflicts.
func (w *tenant) change(t testing.TB, name string, edit func(*v1alpha1.Infra)) *v1alpha1.Infra {
	t.Helper()
	return testinfra.Change(t, w.client.Infras(), name, edit)
}

// settled waits until every Infra is in sync with its record. The server must also have published
// each Infra's status in the record.
func (w *tenant) settled(t testing.TB) {
	t.Helper()
	testinfra.Settled(t, w.client.Infras())
}

// record reads an Infra's record directly from the PDS. It returns nil if the record does not
// exist.
func (w *tenant) record(t testing.TB, rkey string) map[string]any {
	t.Helper()
	r, err := w.account.Get(t.Context(), collection, rkey)
	if err != nil {
		t.Fatal(err)
	}
	if r == nil {
		return nil
	}
	return r.Value
}

// newInfra returns an Infra with one contract.
func newInfra(name, description string) *v1alpha1.Infra { return testinfra.New(name, description) }

// newRecord returns a valid record with the given description.
func newRecord(description string) map[string]any {
	return map[string]any{"$type": collection, "description": description, "contracts": []any{map[string]any{"name": "web", "state": "staged"}}}
}

package api

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testinfra"
	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// env is a test server with a default AtprotoRepo. The server reaches the account's PDS through a
// proxy, which can inject faults.
type env struct {
	*server
	account *account
	proxy   *testproxy.Proxy
	repo    *v1alpha1.AtprotoRepo
}

// repoName is the name of an env's AtprotoRepo.
const repoName = "main"

// newEnv starts a server with a default AtprotoRepo for the given account, and waits until the
// AtprotoRepo is ready. The "change" functions edit the AtprotoRepo before it is created.
func newEnv(t *testing.T, a *account, change ...func(*v1alpha1.AtprotoRepo)) *env {
	t.Helper()
	e := &env{server: newServer(t, a.pds.PLCURL), account: a, proxy: newProxy(t, a)}
	e.mount(t, change...)
	return e
}

// newProxy starts a proxy in front of the account's PDS.
func newProxy(t *testing.T, a *account) *testproxy.Proxy {
	t.Helper()
	p, err := testproxy.New(a.pds.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		registerSecret(p.Tokens()...)
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

// withoutEvents gives an AtprotoRepo the source Poll, which a test server runs once an hour. After
// the first poll, the server therefore reads from the PDS only to serve a request. A stream that is
// refused or stalls would not work here, because the server polls behind every stream.
func withoutEvents(r *v1alpha1.AtprotoRepo) { r.Spec.EventSource = v1alpha1.EventSourcePoll }

// credential stores a password as server.credential does, and also allows the server to send the
// password to the proxy. That permission is necessary because the account's DID document names the
// real PDS instead of the proxy.
func (e *env) credential(t *testing.T, workspace, name, identifier, password string) {
	t.Helper()
	e.server.credential(t, workspace, name, identifier, password)
	if err := os.WriteFile(filepath.Join(e.creds, workspace, name, "pds"), []byte(e.proxy.URL()), 0o600); err != nil {
		t.Fatal(err)
	}
}

// mount creates the AtprotoRepo and waits until it is ready.
func (e *env) mount(t *testing.T, change ...func(*v1alpha1.AtprotoRepo)) {
	t.Helper()
	e.credential(t, "default", repoName, e.account.DID, e.account.Password)
	repo := &v1alpha1.AtprotoRepo{
		ObjectMeta: metav1.ObjectMeta{Name: repoName},
		Spec: v1alpha1.AtprotoRepoSpec{
			DID: e.account.DID, PDS: e.proxy.URL(), Default: true,
			CredentialsRef: &v1alpha1.CredentialsReference{Name: repoName},
		},
	}
	if e.account.shared { // Other tests keep the shared reference PDS busy, so Auto would switch to polling.
		repo.Spec.EventSource = v1alpha1.EventSourceFirehose
	}
	for _, f := range change {
		f(repo)
	}
	if _, err := e.client.AtprotoRepos().Create(t.Context(), repo, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	if repo.Spec.Access == "" || repo.Spec.Access == v1alpha1.AccessReadWrite {
		e.repo = e.awaitRepo(t, v1alpha1.ConditionReady, metav1.ConditionTrue)
	}
	if repo.Spec.EventSource == v1alpha1.EventSourcePoll {
		e.repo = e.awaitRepo(t, v1alpha1.ConditionStreaming, metav1.ConditionTrue)
		e.must(t, request{path: infras}) // A list waits for the resync that the first poll has begun.
	}
}

// awaitRepo waits until the AtprotoRepo has the given condition for its latest generation.
func (e *env) awaitRepo(t *testing.T, condition string, status metav1.ConditionStatus) *v1alpha1.AtprotoRepo {
	t.Helper()
	return testinfra.AwaitRepo(t, e.client.AtprotoRepos(), repoName, condition, status)
}

// setRepo changes the AtprotoRepo's spec.
func (e *env) setRepo(t *testing.T, change func(*v1alpha1.AtprotoRepoSpec)) {
	t.Helper()
	waitFor(t, "change of the AtprotoRepo", func() error { // Retry on conflicts with status writes.
		repo, err := e.client.AtprotoRepos().Get(t.Context(), repoName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		change(&repo.Spec)
		_, err = e.client.AtprotoRepos().Update(t.Context(), repo, metav1.UpdateOptions{})
		return err
	})
}

// newInfra returns an Infra with one contract.
func newInfra(name, description string) *v1alpha1.Infra { return testinfra.New(name, description) }

// create makes an Infra through the API.
func (s *server) create(t testing.TB, infra *v1alpha1.Infra) *v1alpha1.Infra {
	t.Helper()
	a, resent := s.send(t, request{method: http.MethodPost, path: infras, body: infra})
	switch {
	case resent && a.status == http.StatusConflict && a.failure.Reason == metav1.StatusReasonAlreadyExists:
		return s.infra(t, infra.Name)
	case a.err != nil || a.status != http.StatusCreated:
		t.Fatalf("create %s: %d %s %v", infra.Name, a.status, a.body, a.err)
	}
	out := decode[v1alpha1.Infra](t, a.body)
	out.TypeMeta = metav1.TypeMeta{} // client-go also clears these fields.
	return &out
}

// createAndSync creates an Infra and waits until the server has finished updating it.
func (s *server) createAndSync(t testing.TB, infra *v1alpha1.Infra) *v1alpha1.Infra {
	t.Helper()
	s.create(t, infra)
	s.awaitSync(t)
	return s.infra(t, infra.Name)
}

// infra reads an Infra with a consistent read.
func (s *server) infra(t testing.TB, name string) *v1alpha1.Infra {
	t.Helper()
	out, err := s.client.Infras().Get(t.Context(), name, metav1.GetOptions{})
	if err != nil {
		t.Fatalf("get %s: %v", name, err)
	}
	return out
}

// change calls edit on the latest version of an Infra and stores the result. It retries on
// conflicts.
func (s *server) change(t testing.TB, name string, edit func(*v1alpha1.Infra)) *v1alpha1.Infra {
	t.Helper()
	return testinfra.Change(t, s.client.Infras(), name, edit)
}

// awaitCached waits until the watch cache contains the named Infras. The cache can lag behind a
// write.
func (s *server) awaitCached(t testing.TB, names ...string) {
	t.Helper()
	waitFor(t, "the cache", func() error {
		l, err := s.client.Infras().List(t.Context(), metav1.ListOptions{ResourceVersion: "0"})
		if err != nil {
			return err
		}
		shown := shownIn(l)
		for _, n := range names {
			if _, ok := shown[n]; !ok {
				return fmt.Errorf("the cache contains %v, want %s", keys(shown), n)
			}
		}
		return nil
	})
}

// cached reads an Infra from the watch cache, without contacting the PDS.
func (s *server) cached(ctx context.Context, name string) (*v1alpha1.Infra, error) {
	return s.client.Infras().Get(ctx, name, metav1.GetOptions{ResourceVersion: "0"})
}

// condition returns the Infra's condition of the given type, or the zero value.
func condition(i *v1alpha1.Infra, kind string) metav1.Condition {
	if c := meta.FindStatusCondition(i.Status.Conditions, kind); c != nil {
		return *c
	}
	return metav1.Condition{}
}

// awaitSync waits until every Infra is in sync with its record and has no status left to publish.
func (s *server) awaitSync(t testing.TB) {
	t.Helper()
	testinfra.Settled(t, s.client.Infras())
}

// keys returns the sorted keys of a map.
func keys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

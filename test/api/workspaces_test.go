package api

import (
	"fmt"
	"net/http"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
)

// workspace returns a client that reaches one workspace through its /clusters/ path.
func (s *server) workspace(t *testing.T, name string) *server {
	t.Helper()
	out := *s
	out.config = rest.CopyConfig(s.config)
	out.config.Host += "/clusters/" + name
	clients, err := versioned.NewForConfigAndClient(out.config, s.http)
	if err != nil {
		t.Fatal(err)
	}
	out.client = clients.SocialwebV1alpha1()
	return &out
}

// Two workspaces with their own repositories can have objects with the same names. An outage of one
// workspace's PDS does not affect the other workspace, and neither workspace can use the other's
// credentials.
func TestWorkspacesAreIsolated(t *testing.T) {
	t.Parallel()
	accounts := embedded(t, "alice", "bob")
	s := newServer(t, accounts[0].pds.PLCURL)
	var envs []*env
	for i, ws := range []string{"one", "two"} {
		e := &env{server: s.workspace(t, ws), account: accounts[i], proxy: newProxy(t, accounts[i])}
		e.credential(t, ws, repoName, accounts[i].DID, accounts[i].Password)
		e.mount(t)
		e.create(t, newInfra("a", ws))
		envs = append(envs, e)
	}
	one, two := envs[0], envs[1]
	accounts[0].put(t, "only-one", infraRecord("x"))
	one.checkNames(t, "one", "a", "only-one")
	two.checkNames(t, "two", "a")
	for _, e := range envs {
		if got := e.infra(t, "a"); got.Spec.Description != e.account.records(t)["a"].description {
			t.Errorf("description = %q, want the one from the workspace's own record", got.Spec.Description)
		}
	}
	if a := s.do(t, request{path: infras}); a.status != http.StatusOK || len(decode[list](t, a.body).Items) != 0 {
		t.Errorf("the default workspace: %d %s, want an empty list", a.status, a.body)
	}
	all := decode[list](t, s.must(t, request{path: "/clusters/*" + infras}).body)
	if len(all.Items) != 3 {
		t.Errorf("%d objects in all workspaces, want 3", len(all.Items))
	}

	w := two.watch(t, infras+"?watch=1&resourceVersion="+two.rv(t))
	one.proxy.Set(testproxy.Fault{Kind: testproxy.Refused})
	if a := one.do(t, request{path: infras}); a.status != unavailable || contains(a.failure.Message, accounts[0].DID) != nil {
		t.Errorf("one, without its PDS: %d %s, want 503 naming the DID", a.status, a.body)
	}
	if a := one.do(t, deletionOf(infras+"/only-one")); a.status < 500 {
		t.Errorf("deletion without the PDS: got %d %s, want a 5xx status", a.status, a.body)
	}
	two.checkNames(t, "two, while the other's PDS is dead", "a")
	accounts[1].put(t, "b", infraRecord("x"))
	if ev := w.untilType(t, "ADDED", "b"); ev.infra(t).Annotations["kcp.io/cluster"] != "two" {
		t.Errorf("event = %s, want workspace two", ev.Object)
	}

	theirs := &v1alpha1.AtprotoRepo{
		ObjectMeta: metav1.ObjectMeta{Name: "theirs"},
		Spec:       v1alpha1.AtprotoRepoSpec{DID: accounts[0].DID, PDS: two.proxy.URL(), CredentialsRef: &v1alpha1.CredentialsReference{Name: "stolen"}},
	}
	s.credential(t, "one", "stolen", accounts[0].DID, accounts[0].Password)
	if _, err := two.client.AtprotoRepos().Create(t.Context(), theirs, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "condition Authorized", func() error {
		r, err := two.client.AtprotoRepos().Get(t.Context(), "theirs", metav1.GetOptions{})
		if c := repoCondition(r, v1alpha1.ConditionAuthorized); err == nil && c.Status != metav1.ConditionFalse {
			err = fmt.Errorf("condition %+v", c)
		}
		return err
	})
}

// In this test, several workspaces use the same object names. After a restart, each workspace must
// still have its own objects.
func TestRestartKeepsWorkspacesIsolated(t *testing.T) {
	t.Parallel()
	accounts := embedded(t, "alice", "bob", "carol")
	s := newServer(t, accounts[0].pds.PLCURL)
	var envs []*env
	for i, ws := range []string{"one", "two", "three"} {
		e := &env{server: s.workspace(t, ws), account: accounts[i], proxy: newProxy(t, accounts[i])}
		e.credential(t, ws, repoName, accounts[i].DID, accounts[i].Password)
		e.mount(t)
		e.create(t, newInfra("same", ws))
		collection := &v1alpha1.InfraCollection{
			ObjectMeta: metav1.ObjectMeta{Name: "same"},
			Spec:       v1alpha1.InfraCollectionSpec{RepoRef: v1alpha1.RepoReference{Name: repoName}},
		}
		if _, err := e.client.InfraCollections().Create(t.Context(), collection, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		envs = append(envs, e)
	}
	s.restart(t)
	for i, ws := range []string{"one", "two", "three"} {
		e := envs[i]
		e.server = s.workspace(t, ws)
		accounts[i].put(t, "new", infraRecord("since the start"))
		e.checkNames(t, ws, "new", "same") // A consistent list shows that the repository is mounted.
		if got := e.infra(t, "same"); got.Spec.Description != ws || got.Annotations["kcp.io/cluster"] != ws {
			t.Errorf("%s: got %+v, want the workspace's own object", ws, got)
		}
		waitFor(t, "the collection of "+ws, func() error {
			c, err := e.client.InfraCollections().Get(t.Context(), "same", metav1.GetOptions{})
			if err == nil && c.Status.Items != 2 {
				err = fmt.Errorf("%d items, want 2", c.Status.Items)
			}
			return err
		})
	}
}

// An object's spec determines which repository stores its record. In this test, a record is written
// directly to a second repository, which is not the default. The record appears as an object only
// after a user creates an object that refers to it.
func TestSecondRepo(t *testing.T) {
	t.Parallel()
	accounts := embedded(t, "alice", "bob")
	e := newEnv(t, accounts[0])
	bob := accounts[1]
	e.credential(t, "default", "second", bob.DID, bob.Password)
	if _, err := e.client.AtprotoRepos().Create(t.Context(), &v1alpha1.AtprotoRepo{
		ObjectMeta: metav1.ObjectMeta{Name: "second"},
		Spec:       v1alpha1.AtprotoRepoSpec{DID: bob.DID, PDS: e.proxy.URL(), CredentialsRef: &v1alpha1.CredentialsReference{Name: "second"}},
	}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	bob.put(t, "theirs", infraRecord("by bob"))
	obj := newInfra("a", "in the second")
	obj.Spec.Record = &v1alpha1.RecordBinding{RepoRef: v1alpha1.RepoReference{Name: "second"}}
	waitFor(t, "the second repository", func() error {
		_, err := e.client.Infras().Create(t.Context(), obj, metav1.CreateOptions{})
		return err
	})
	if value, _ := bob.get(t, "a"); value["description"] != "in the second" {
		t.Errorf("record = %v, want the object's description", value)
	}
	if value, _ := accounts[0].get(t, "a"); value != nil {
		t.Errorf("record in the default repository: %v", value)
	}
	e.checkNames(t, "before it is bound", "a")
	follow := newInfra("mine", "")
	follow.Spec.Record = &v1alpha1.RecordBinding{RepoRef: v1alpha1.RepoReference{Name: "second"}, URI: "at://" + bob.DID + "/" + infraCollection + "/theirs"}
	if got := e.create(t, follow); got.Spec.Description != "by bob" {
		t.Errorf("got %+v, want the record's description", got)
	}
	bob.put(t, "theirs", infraRecord("by bob again"))
	if got := e.infra(t, "mine"); got.Spec.Description != "by bob again" {
		t.Errorf("description = %q, want the external edit", got.Spec.Description)
	}
}

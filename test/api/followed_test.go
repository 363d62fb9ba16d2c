package api

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/testutil/testinfra"
	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// following is a server that follows a second account with the AtprotoRepo and the collection "bob".
type following struct {
	*env
	bob      *account
	bobProxy *testproxy.Proxy
}

func newFollowing(t *testing.T, prefix string, change ...func(*v1alpha1.AtprotoRepo)) following {
	t.Helper()
	accounts := embedded(t, "alice", "bob")
	f := following{newEnv(t, accounts[0]), accounts[1], newProxy(t, accounts[1])}
	f.bob.put(t, "app", infraRecord("theirs"))
	repo := &v1alpha1.AtprotoRepo{ObjectMeta: metav1.ObjectMeta{Name: "bob"},
		Spec: v1alpha1.AtprotoRepoSpec{DID: f.bob.DID, PDS: f.bobProxy.URL(), Access: v1alpha1.AccessRead}}
	for _, c := range change {
		c(repo)
	}
	f.must(t, request{method: http.MethodPost, path: groupPath + "/atprotorepos", body: repo})
	f.must(t, request{method: http.MethodPost, path: collections, body: prefixedCollection("bob", prefix)})
	f.awaitChildren(t, "bob", false, prefix+"app")
	return f
}

func prefixedCollection(repo, prefix string) *v1alpha1.InfraCollection {
	return &v1alpha1.InfraCollection{ObjectMeta: metav1.ObjectMeta{Name: repo},
		Spec: v1alpha1.InfraCollectionSpec{RepoRef: v1alpha1.RepoReference{Name: repo}, NamePrefix: prefix}}
}

// awaitConflicts waits until `kubectl infra status` would list this many name conflicts, and returns them.
func (f following) awaitConflicts(t *testing.T, count int) (found []problem.Problem) {
	t.Helper()
	waitFor(t, "the problems", func() error {
		repos, err := f.client.AtprotoRepos().List(t.Context(), metav1.ListOptions{})
		if err != nil {
			return err
		}
		found = problem.List(&problem.Workspace{Repos: repos.Items}, time.Now())
		if len(found) != count || count > 0 && found[0].Reason != v1alpha1.ReasonNameConflict {
			return fmt.Errorf("got %+v, want %d name conflicts", found, count)
		}
		return nil
	})
	return found
}

func TestNameConflictsAreProblemsWithAHarmlessRemedy(t *testing.T) {
	t.Parallel()
	f := newFollowing(t, "")
	theirs := f.infra(t, "app")
	refused := f.do(t, request{method: http.MethodPatch, path: infras + "/app", kind: mergePatch, body: `{"spec":{"description":"mine"}}`})
	require.Contains(t, refused.failure.Message, "spec.namePrefix")
	f.account.put(t, "app", infraRecord("mine"))
	uri := "at://" + f.account.DID + "/" + infraCollection + "/app"
	hidden := f.awaitConflicts(t, 1)[0]
	require.Contains(t, hidden.Message, uri)
	require.Contains(t, hidden.Remedy, "spec.record.uri")
	mine := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "my-app"}}
	mine.Spec.Record = &v1alpha1.RecordBinding{URI: uri, RepoRef: v1alpha1.RepoReference{Name: repoName}}
	require.Equal(t, "mine", f.create(t, mine).Spec.Description)
	f.awaitConflicts(t, 0)

	f.create(t, newInfra("web", "mine"))
	f.bob.put(t, "web", infraRecord("theirs"))
	require.Contains(t, f.awaitConflicts(t, 1)[0].Remedy, "spec.namePrefix")
	c := f.awaitChildren(t, "bob", false, "app", "web?")
	require.Equal(t, v1alpha1.ReasonNameConflict, meta.FindStatusCondition(c.Status.Conditions, v1alpha1.ConditionTruncated).Reason)
	f.must(t, request{method: http.MethodPatch, path: collections + "/bob", kind: mergePatch, body: `{"spec":{"namePrefix":"bob-"}}`})
	f.awaitChildren(t, "bob", false, "app", "bob-web")
	f.awaitConflicts(t, 0)
	require.Equal(t, theirs.UID, f.infra(t, "app").UID)
}

func TestDefaultRepositoryHasNoPrefix(t *testing.T) {
	t.Parallel()
	f := newFollowing(t, "bob-")
	refused := func(r request, words ...string) {
		t.Helper()
		a := f.do(t, r)
		require.Equal(t, http.StatusUnprocessableEntity, a.status, a.body)
		require.NoError(t, contains(a.failure.Message, words...))
	}
	refused(request{method: http.MethodPost, path: collections, body: prefixedCollection(repoName, "my-")}, "spec.namePrefix", "default AtprotoRepo")
	refused(request{method: http.MethodPost, path: collections, body: prefixedCollection("other", "Bob_")}, "spec.namePrefix", "Bob_", "lower-case")
	f.setRepo(t, func(s *v1alpha1.AtprotoRepoSpec) { s.Default = false })
	refused(request{method: http.MethodPatch, path: groupPath + "/atprotorepos/bob", kind: mergePatch, body: `{"spec":{"default":true}}`},
		"spec.default", "infracollections/bob")
}

func TestOutageOfAFollowedAccountFailsNoRequestByDefault(t *testing.T) {
	t.Parallel()
	f := newFollowing(t, "")
	f.bobProxy.Set(testproxy.Fault{Kind: testproxy.Refused})
	list := f.do(t, request{path: infras})
	require.Equal(t, http.StatusOK, list.status, list.body)
	require.Contains(t, list.body, "theirs")
	require.Contains(t, warningsOf(list), "bob")
	require.Equal(t, http.StatusNotFound, f.do(t, request{path: infras + "/web"}).status)
}

func TestRequestsForMyNamesDoNotCallAPrefixedAccount(t *testing.T) {
	t.Parallel()
	f := newFollowing(t, "bob-", withoutEvents, func(r *v1alpha1.AtprotoRepo) { r.Spec.StaleReads = v1alpha1.StaleReadsDeny })
	testinfra.AwaitRepo(t, f.client.AtprotoRepos(), "bob", v1alpha1.ConditionReady, metav1.ConditionTrue)
	f.bobProxy.Set(testproxy.Fault{Kind: testproxy.Status500})
	const manifest = "{apiVersion: socialweb.computer/v1alpha1, kind: Infra, metadata: {name: web}}"
	for _, r := range []request{
		{path: infras + "?fieldSelector=metadata.name%3Dweb"},
		{method: http.MethodPatch, path: infras + "/web?fieldManager=test", kind: applyPatch, body: manifest},
		{path: infras + "?fieldSelector=metadata.name%3Dweb"},
		{method: http.MethodDelete, path: infras + "/web"},
	} {
		a := f.do(t, r)
		require.Less(t, a.status, http.StatusBadRequest, "%s %s: %s", r.method, r.path, a.body)
	}
	require.Equal(t, http.StatusServiceUnavailable, f.do(t, request{path: infras + "/bob-web"}).status)
	require.Equal(t, http.StatusServiceUnavailable, f.do(t, request{path: infras}).status)
}

package api

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// infraJSON returns a handwritten manifest of an Infra. The second argument contains additional
// fields of the spec.
func infraJSON(name, more string) string {
	return `{"apiVersion":"socialweb.computer/v1alpha1","kind":"Infra","metadata":{"name":"` + name + `"},
		"spec":{` + more + `"contracts":[{"name":"web","vmName":"mine"}]}}`
}

// A private object gets no record. The test tries each field that can make an object private, and
// each kind of write. The object must also stay private if it is exported and recreated.
func TestDeclaredPrivate(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, a *account) {
		e := newEnv(t, a)
		private := func(name string) {
			t.Helper()
			got := e.infra(t, name)
			if got.Spec.Private == nil || !*got.Spec.Private || got.Spec.Record != nil || got.Status.Record != nil {
				t.Errorf("%s: private = %v, spec.record = %+v, status.record = %+v, want private without a record", name, got.Spec.Private, got.Spec.Record, got.Status.Record)
			}
			if r, _ := a.get(t, name); r != nil {
				t.Errorf("%s is public: %v", name, r)
			}
		}
		for name, spec := range map[string]string{"a-null": `"record":null,`, "a-private": `"private":true,`, "a-both": `"private":true,"record":null,`} {
			e.must(t, request{method: http.MethodPost, path: infras, body: infraJSON(name, spec)})
			private(name)
		}
		asYAML, err := yaml.JSONToYAML([]byte(infraJSON("b", `"record":null,`)))
		if err != nil {
			t.Fatal(err)
		}
		e.must(t, request{method: http.MethodPost, path: infras, kind: "application/yaml", body: strings.Replace(string(asYAML), "record: null", "record:", 1)})
		private("b")
		apply := request{method: http.MethodPatch, path: infras + "/c?fieldManager=me", kind: applyPatch, body: infraJSON("c", `"record":null,`)}
		for range 2 {
			e.must(t, apply)
			private("c")
		}

		// An object that is exported from the cache is still private when it is recreated.
		e.awaitCached(t, "a-null")
		saved, err := e.cached(t.Context(), "a-null")
		if err != nil {
			t.Fatal(err)
		}
		if err := e.client.Infras().Delete(t.Context(), saved.Name, metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		saved.ResourceVersion, saved.UID = "", ""
		e.create(t, saved)
		private("a-null")

		// An update that omits spec.private publishes nothing. Setting spec.record publishes the
		// object.
		e.change(t, "b", func(o *v1alpha1.Infra) { o.Spec.Private = nil })
		private("b")
		e.must(t, request{method: http.MethodPatch, path: infras + "/b", kind: mergePatch, body: `{"spec":{"record":{"repoRef":{"name":"` + repoName + `"}}}}`})
		if got := e.infra(t, "b"); ptr.Deref(got.Spec.Private, true) || got.Status.Record == nil {
			t.Errorf("spec after binding = %+v, want a record and private: false", got.Spec)
		}
		e.must(t, request{method: http.MethodPatch, path: infras + "/b", kind: mergePatch, body: `{"spec":{"private":true}}`})
		private("b")
		e.refuses(t, patchOf(infras+"/b", `{"spec":{"private":true,"record":{"repoRef":{"name":"main"}}}}`), "omit either")
	})
}

// In this test, a patch detaches (unbinds) an object from its record. The record remains in the
// repository, so the server must return a warning.
func TestUnbindingWarnsAboutRemainingRecord(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, a *account) {
		e := newEnv(t, a)
		e.must(t, request{method: http.MethodPost, path: infras, body: infraJSON("kept", `"record":{"repoRef":{"name":"`+repoName+`"},"deletionPolicy":"Retain"},`)})
		e.must(t, request{method: http.MethodPost, path: infras, body: infraJSON("unbound", "")})
		for name, body := range map[string]string{"kept": `{"spec":{"private":true}}`, "unbound": `{"spec":{"record":null}}`} {
			got := e.must(t, request{method: http.MethodPatch, path: infras + "/" + name, kind: mergePatch, body: body})
			left, _ := a.get(t, name)
			if w := strings.Join(got.header["Warning"], " "); !strings.Contains(w, "/"+name+" stays") || left == nil {
				t.Errorf("%s: warning = %q, record = %v, want a warning that the record stays", name, w, left)
			}
		}
	})
}

// A new object that has no script, and does not state whether it is private, is public. A dry run
// must show which record the object would use.
func TestPublishedByDefault(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	for _, query := range []string{"?dryRun=All", ""} {
		got := e.must(t, request{method: http.MethodPost, path: infras + query, body: infraJSON("a", "")})
		require.Empty(t, got.header.Values("Warning"))
		if o := decode[v1alpha1.Infra](t, got.body); o.Spec.Record == nil || o.Spec.Record.RepoRef.Name != repoName || o.Spec.Private != nil {
			t.Errorf("%q: got %s, want a binding to the default repository", query, got.body)
		}
	}
	got := e.must(t, request{method: http.MethodPost, path: infras, body: infraJSON("b", `"private":true,`)})
	if w := got.header["Warning"]; len(w) > 0 {
		t.Errorf("warnings for a private object = %q, want none", w)
	}
}

// `kubectl replace` sends the user's manifest with the current resourceVersion. The manifest lacks
// the fields that the server has filled in, and the object must keep those fields.
func TestReplaceWithAManifest(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	replace := func(path, file string) record {
		t.Helper()
		for { // Retry on conflicts, because the server also writes the status.
			version := decode[metav1.PartialObjectMetadata](t, e.must(t, request{path: path}).body).ResourceVersion
			body := decode[record](t, file)
			body["metadata"].(record)["resourceVersion"] = version
			got := e.do(t, request{method: http.MethodPut, path: path, body: body})
			if got.status == http.StatusOK {
				return decode[record](t, got.body)
			}
			if got.status != http.StatusConflict {
				t.Fatalf("%s: got %d %s, want 409", path, got.status, got.body)
			}
		}
	}
	e.must(t, request{method: http.MethodPost, path: infras, body: infraJSON("a", "")})
	e.must(t, request{method: http.MethodPatch, path: infras + "/a", kind: mergePatch, body: `{"metadata":{"finalizers":["` + v1alpha1.FinalizerRelease + `","example.com/mine"]}}`})
	e.must(t, request{method: http.MethodPatch, path: infras + "/a", kind: "application/strategic-merge-patch+json",
		body: `{"spec":{"record":{"deletionPolicy":"Retain"},"contracts":[{"name":"web","state":"Requested"}]}}`})
	replace(infras+"/a", infraJSON("a", `"description":"replaced",`))
	got := e.infra(t, "a")
	if got.Spec.Record == nil || got.Status.Record == nil || got.Spec.Description != "replaced" || !slices.Equal(got.Finalizers, []string{v1alpha1.FinalizerRelease}) {
		t.Errorf("after replace: finalizers = %q, spec = %+v, want the release finalizer, the record and the new description", got.Finalizers, got.Spec)
	}
	if got.Spec.Contracts[0].State != v1alpha1.ContractRequested || got.Spec.Record.DeletionPolicy != v1alpha1.DeletionRetain {
		t.Errorf("after replace: spec = %+v, want the stored state and deletionPolicy", got.Spec)
	}
	// In contrast, this client reads the object first and then clears the fields. The removal is
	// deliberate, so the server must apply it.
	e.change(t, "a", func(o *v1alpha1.Infra) { o.Spec.Record, o.Finalizers = nil, nil })
	if got := e.infra(t, "a"); got.Spec.Record != nil || len(got.Finalizers) > 0 {
		t.Errorf("after unbinding: finalizers = %q, spec = %+v, want no finalizers and no record", got.Finalizers, got.Spec)
	}
	// Replacing an object of another kind also keeps the object's finalizers.
	repos := resources["AtprotoRepo"]
	was := decode[record](t, e.must(t, request{path: repos + "/" + repoName}).body)
	own := encode(t, record{"apiVersion": was["apiVersion"], "kind": was["kind"], "metadata": record{"name": repoName}, "spec": was["spec"]})
	if is := replace(repos+"/"+repoName, own); !slices.Equal(is["metadata"].(record)["finalizers"].([]any), []any{v1alpha1.FinalizerInUse}) {
		t.Errorf("AtprotoRepo metadata = %v, want the in-use finalizer", is["metadata"])
	}
}

// A user can create an AtprotoRepo and then immediately create an object that refers to it. Until
// the repository is mounted, the server returns 503 with Retry-After.
func TestCreateWhileRepositoryIsMounting(t *testing.T) {
	t.Parallel()
	a := onEmbedded(t)
	e := &env{server: newServer(t, a.pds.PLCURL), account: a, proxy: newProxy(t, a)}
	e.credential(t, "default", "main", a.DID, a.Password)
	body := infraJSON("a", `"record":{"repoRef":{"name":"main"}},`)
	if got := e.do(t, request{method: http.MethodPost, path: infras, body: body}); got.status != http.StatusUnprocessableEntity {
		t.Errorf("without an AtprotoRepo: got %d %s, want 422", got.status, got.body)
	}
	repo := &v1alpha1.AtprotoRepo{ObjectMeta: metav1.ObjectMeta{Name: "main"}, Spec: v1alpha1.AtprotoRepoSpec{
		Handle: a.Handle, DID: a.DID, PDS: e.proxy.URL(), CredentialsRef: &v1alpha1.CredentialsReference{Name: "main"},
	}}
	if _, err := e.client.AtprotoRepos().Create(t.Context(), repo, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the object", func() error {
		got := e.do(t, request{method: http.MethodPost, path: infras, body: body})
		if got.status == http.StatusCreated || got.status == http.StatusConflict {
			return nil
		}
		if got.status != http.StatusServiceUnavailable || got.header.Get("Retry-After") == "" {
			t.Fatalf("got %d %s with Retry-After %q, want 503 with Retry-After", got.status, got.body, got.header.Get("Retry-After"))
		}
		return errors.New(got.body)
	})
}

// With deletionPolicy Retain, deleting an object leaves its record in the repository. The test
// creates and deletes the same object repeatedly. Each new object must reuse the retained record.
func TestRetainedRecordIsReused(t *testing.T) {
	t.Parallel()
	a := onEmbedded(t)
	e := newEnv(t, a)
	for name, uri := range map[string]string{"a": "", "b": `"uri":"at://` + a.DID + "/" + infraCollection + `/b",`} {
		for range 3 {
			body := infraJSON(name, `"record":{"repoRef":{"name":"main"},`+uri+`"deletionPolicy":"Retain"},`)
			e.must(t, request{method: http.MethodPost, path: infras + "?dryRun=All", body: body})
			e.must(t, request{method: http.MethodPost, path: infras, body: body})
			if got := e.infra(t, name); got.Status.Record == nil || got.Spec.Contracts[0].VMName == "" {
				t.Errorf("%s = %+v, want a record and the contract's vmName", name, got)
			}
			if err := e.client.Infras().Delete(t.Context(), name, metav1.DeleteOptions{}); err != nil {
				t.Fatal(err)
			}
			if r, _ := a.get(t, name); r == nil {
				t.Errorf("the record of %s is gone", name)
			}
		}
	}
	// Edit the retained record, and then create the object again. The new object must overwrite the
	// edit.
	kept, _ := a.get(t, "a")
	kept["contracts"].([]any)[0].(map[string]any)["state"] = "requested"
	a.put(t, "a", kept)
	made := e.must(t, request{method: http.MethodPost, path: infras, body: infraJSON("a", `"record":{"repoRef":{"name":"main"},"deletionPolicy":"Retain"},`)})
	if state := decode[v1alpha1.Infra](t, made.body).Spec.Contracts[0].State; state != v1alpha1.ContractStaged {
		t.Errorf("contract state = %s, want Staged", state)
	}
	if err := contains(a.raw(t, "a"), `"state":"staged"`); err != nil {
		t.Error(err)
	}
}

// A dry run rejects an invalid record binding with the same error as the real write.
func TestDryRunOfBindings(t *testing.T) {
	t.Parallel()
	a := onEmbedded(t)
	e := newEnv(t, a)
	uri := func(name string) string { return "at://" + a.DID + "/" + infraCollection + "/" + name }
	e.create(t, newInfra("served", ""))
	e.create(t, newInfra("kept", ""))
	e.must(t, request{method: http.MethodPatch, path: infras + "/kept", kind: mergePatch, body: `{"spec":{"record":null}}`})
	if err := e.client.Infras().Delete(t.Context(), "kept", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		name, record string
		status       int
	}{
		"no such record":    {"y", `"record":{"repoRef":{"name":"main"},"uri":"` + uri("none") + `"},`, http.StatusUnprocessableEntity},
		"another account":   {"z", `"record":{"repoRef":{"name":"main"},"uri":"at://did:web:a.example/` + infraCollection + `/x"},`, http.StatusUnprocessableEntity},
		"served already":    {"w", `"record":{"repoRef":{"name":"main"},"uri":"` + uri("served") + `"},`, http.StatusUnprocessableEntity},
		"a detached record": {"kept", "", http.StatusConflict},
		"a new record":      {"x", "", http.StatusCreated},
		"an existing name":  {"served", "", http.StatusConflict},
	} {
		dry := e.do(t, request{method: http.MethodPost, path: infras + "?dryRun=All", body: infraJSON(c.name, c.record)})
		actual := e.do(t, request{method: http.MethodPost, path: infras, body: infraJSON(c.name, c.record)})
		if dry.status != c.status || actual.status != c.status || dry.failure.Message != actual.failure.Message {
			t.Errorf("%s: dry run = %d %s, write = %d %s, want both to match the table", name, dry.status, dry.failure.Message, actual.status, actual.failure.Message)
		}
	}
	// The same Flux Kustomization can contain the AtprotoRepo.
	early := infraJSON("v", `"record":{"repoRef":{"name":"none"}},`)
	dry := e.do(t, request{method: http.MethodPost, path: infras + "?dryRun=All", body: early})
	require.Equal(t, http.StatusCreated, dry.status)
	require.Contains(t, strings.Join(dry.header.Values("Warning"), "\n"), "no such AtprotoRepo")
	require.Equal(t, http.StatusUnprocessableEntity, e.do(t, request{method: http.MethodPost, path: infras, body: early}).status)

	e.setRepo(t, func(s *v1alpha1.AtprotoRepoSpec) { s.Access = v1alpha1.AccessRead })
	// A patch can still succeed at first. Each attempt uses another value, because a patch that changes nothing is allowed.
	attempt := 0
	waitFor(t, "read-only access to take effect", func() error {
		attempt++
		patch := fmt.Sprintf(`{"spec":{"description":"%d"}}`, attempt)
		if r := e.do(t, request{method: http.MethodPatch, path: infras + "/served", kind: mergePatch, body: patch}); r.status != http.StatusForbidden {
			return fmt.Errorf("got %d %s, want 403", r.status, r.body)
		}
		return nil
	})
	if r := e.do(t, request{method: http.MethodPatch, path: infras + "/served?dryRun=All", kind: mergePatch, body: `{"spec":{"description":"x"}}`}); r.status != http.StatusForbidden {
		t.Errorf("dry run in a read-only repository: got %d %s, want 403", r.status, r.body)
	}
}

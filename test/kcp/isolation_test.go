package kcp

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// writers is the number of concurrent writers in each of the two workspaces.
const writers = 50

// side is one of two workspaces whose objects have the same names.
type side struct {
	*tenant
	word string // appears in all of this side's objects, and in none of the other side's
	twin *side

	mu      sync.Mutex
	scanned int      // the number of responses that were scanned
	leaks   []string // the other side's data that those responses contained
}

// scan searches a response body for data from the other workspace. It adds each match to s.leaks.
func (s *side) scan(what, body string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scanned++
	for _, w := range []string{s.twin.word, s.twin.name, s.twin.account.DID} {
		if strings.Contains(body, w) {
			s.leaks = append(s.leaks, fmt.Sprintf("%s reveals %q: %.500s", what, w, body))
		}
	}
}

// doAndScan sends a request and scans the response for leaks.
func (s *side) doAndScan(t testing.TB, r request) response {
	t.Helper()
	a := s.do(t, r)
	s.scan(fmt.Sprintf("%s %s", or(r.method, http.MethodGet), r.path), a.body+encode(t, a.header))
	return a
}

// read sends a GET request that must succeed, and scans the response for leaks.
func (s *side) read(t testing.TB, path string) string {
	t.Helper()
	a := s.must(t, request{path: path})
	s.scan(path, a.body)
	return a.body
}

// sides creates the two workspaces.
func (e *env) sides(t *testing.T, one, two string) [2]*side {
	t.Helper()
	a, b := &side{tenant: e.tenant(t, one), word: "walrus"}, &side{tenant: e.tenant(t, two), word: "zebra"}
	a.twin, b.twin = b, a
	return [2]*side{a, b}
}

// In this test, two workspaces have objects with the same names, and many clients write to them
// concurrently. No response from one workspace may reveal anything about the other. The test checks
// write responses, lists, pages, tables, errors and watch events.
//
// This test does not run in parallel with others. If it shared the PDS with them, its writes would
// time out on a slow machine.
func TestIsolation(t *testing.T) {
	e := start(t)
	both := e.sides(t, "tenants-one", "tenants-two")
	var watches [2]*watching
	for i, s := range both {
		watches[i] = s.watch(t, infras+"?watch=1&allowWatchBookmarks=true&resourceVersion=0")
	}
	var g errgroup.Group
	for _, s := range both {
		for i := range writers {
			g.Go(func() error { return s.write(t, i) })
		}
		g.Go(func() error { // List concurrently with the writers.
			for range 20 {
				for _, path := range []string{infras + "?limit=7", infras + "?resourceVersion=0", infras + "?fieldSelector=metadata.name%3Dn-1", infras + "?labelSelector=side"} {
					if a := s.doAndScan(t, request{path: path}); a.status != http.StatusOK && !a.retryable() {
						return fmt.Errorf("list during writes: %w", a.err())
					}
				}
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	for i, s := range both {
		s.settled(t)
		all := decode[v1alpha1.InfraList](t, s.read(t, infras))
		if len(all.Items) != writers*4/5 {
			t.Errorf("got %d objects in %s, want %d", len(all.Items), s.name, writers*4/5)
		}
		for _, o := range all.Items {
			if o.Annotations["kcp.io/cluster"] != s.name || o.Labels["side"] != s.word || o.Spec.Description != s.word+" patched "+o.Name ||
				o.Status.Record.URI != s.account.URI(collection, o.Name) {
				t.Errorf("object in %s = %+v, want only this workspace's values", s.name, o)
			}
		}
		for n := range writers {
			name := fmt.Sprintf("n-%d", n)
			if r := s.record(t, name); n%5 == 0 && r != nil || n%5 != 0 && r["description"] != s.word+" patched "+name {
				t.Errorf("record %s of %s = %v, want it to be patched or deleted like its object", name, s.name, r)
			}
		}
		// For each object, the last watch event must match the object in the list response.
		last := map[string]string{}
		s.create(t, "the-end", s.word)
		watches[i].change(t, "ADDED", "the-end", s.word)
		for _, l := range watches[i].Seen() {
			s.scan("watch", l)
			if ev := decode[event](t, l); ev.Type != "BOOKMARK" {
				o := ev.infra(t)
				last[o.Name] = ev.Type + " " + o.Spec.Description
			}
		}
		for n := range writers {
			name, want := fmt.Sprintf("n-%d", n), "MODIFIED"
			if n%5 == 0 {
				want = "DELETED"
			}
			if last[name] != fmt.Sprintf("%s %s patched %s", want, s.word, name) {
				t.Errorf("the last event of %s in %s is %q", name, s.name, last[name])
			}
		}
	}
	both[0].pages(t)
	both[1].pages(t)
	both[0].forgedTokens(t)
	for _, s := range both {
		for _, l := range s.leaks {
			t.Errorf("%s: %s", s.name, l)
		}
		if s.scanned < 2*writers {
			t.Errorf("only %d responses were scanned in %s", s.scanned, s.name)
		}
	}
}

// write creates and patches one object. Every fifth writer also deletes its object.
func (s *side) write(t testing.TB, i int) error {
	name := fmt.Sprintf("n-%d", i)
	obj := newInfra(name, s.word+" created")
	obj.Labels = map[string]string{"side": s.word}
	type step struct {
		request
		done, doneBefore int // the expected status, and the status if an earlier attempt succeeded but its response was lost
	}
	steps := []step{
		{request{method: http.MethodPost, path: infras, body: obj}, http.StatusCreated, http.StatusConflict},
		{request{method: http.MethodPatch, path: infras + "/" + name, kind: mergePatch, body: fmt.Sprintf(`{"spec":{"description":"%s patched %s"}}`, s.word, name)}, http.StatusOK, http.StatusOK},
	}
	if i%5 == 0 {
		steps = append(steps, step{request{method: http.MethodDelete, path: infras + "/" + name}, http.StatusOK, http.StatusNotFound},
			step{request{path: infras + "/" + name}, http.StatusNotFound, http.StatusNotFound})
	}
	for n := range steps {
		r := &steps[n]
		a := s.doAndScan(t, r.request)
		end := time.Now().Add(waitTimeout)
		for again := false; a.status != r.done && (!again || a.status != r.doneBefore); again = true {
			if !a.retryable() || time.Now().After(end) {
				return fmt.Errorf("%s %s in %s: %w", r.method, name, s.name, a.err())
			}
			a = s.doAndScan(t, r.request)
		}
		if r.method == http.MethodPost && a.status == r.doneBefore { // The PDS may have created the record long after a 504. The object then has no labels.
			steps[1].body = fmt.Sprintf(`{"metadata":{"labels":{"side":%q}},"spec":{"description":"%s patched %s"}}`, s.word, s.word, name)
		}
	}
	return nil
}

// retryable reports whether the server timed out or asked the client to retry. This test's load can
// cause both responses on a slow machine.
func (a response) retryable() bool { return a.later() || a.status == http.StatusGatewayTimeout }

// pages reads the list page by page. It also sends each continue token to the other
// workspace.
func (s *side) pages(t *testing.T) {
	t.Helper()
	seen, path := map[string]bool{}, infras+"?limit=9"
	for n := 0; ; n++ {
		page := decode[v1alpha1.InfraList](t, s.read(t, path))
		for _, o := range page.Items {
			seen[o.Name] = true
		}
		if page.Continue == "" {
			break
		}
		// A continue token contains a position but no workspace. If a client uses the token in
		// another workspace, the response must contain only that workspace's objects.
		a := s.twin.doAndScan(t, request{path: infras + "?limit=9&continue=" + url.QueryEscape(page.Continue)})
		if a.status != http.StatusOK && a.status != http.StatusBadRequest && a.status != http.StatusGone {
			t.Errorf("a token of %s in %s: got %d %s, want 200, 400 or 410", s.name, s.twin.name, a.status, a.body)
		}
		for _, o := range decode[v1alpha1.InfraList](t, a.body).Items {
			if o.Annotations["kcp.io/cluster"] != s.twin.name {
				t.Errorf("a token of %s in %s shows %+v", s.name, s.twin.name, o)
			}
		}
		path = infras + "?limit=9&continue=" + url.QueryEscape(page.Continue)
		if n > writers {
			t.Fatal("pagination does not terminate")
		}
	}
	if len(seen) != writers*4/5+1 {
		t.Errorf("%d objects in the pages of %s", len(seen), s.name)
	}
}

// forgedTokens checks that a client cannot use a forged continue token to read objects outside its
// workspace.
func (s *side) forgedTokens(t *testing.T) {
	t.Helper()
	token := decode[v1alpha1.InfraList](t, s.read(t, infras+"?limit=1")).Continue
	raw, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil {
		t.Fatal(err)
	}
	var content map[string]any
	if err := json.Unmarshal(raw, &content); err != nil || content["start"] == nil {
		t.Fatalf("token %s: %v", raw, err)
	}
	for _, begin := range []string{
		"../" + s.twin.name + "/a", "..", "../", "/../" + s.twin.name + "/", "./../" + s.twin.name, "../../infras/" + s.twin.name + "/a\x00", "b/../../" + s.twin.name + "/a", "/registry/socialweb.computer/views/infras/" + s.twin.name + "/a",
		"", "\x00", "\xff", "zzz", "%2e%2e/" + s.twin.name, "..%2f" + s.twin.name, s.twin.name + "/a",
	} {
		content["start"] = begin
		forged := base64.RawURLEncoding.EncodeToString([]byte(encode(t, content)))
		for _, query := range []string{"?limit=500&continue=", "?continue=", "?limit=500&resourceVersion=&continue="} {
			a := s.do(t, request{path: infras + query + url.QueryEscape(forged)}) // Do not scan an error, because it quotes the forged token.
			if a.status != http.StatusBadRequest && (a.status != http.StatusOK || strings.Contains(begin, "..") && !strings.Contains(begin, "..%2f")) {
				t.Errorf("a token that begins at %q: %d %s", begin, a.status, a.body)
			}
			if a.status == http.StatusOK {
				s.scan("token", a.body)
				for _, o := range decode[v1alpha1.InfraList](t, a.body).Items {
					if o.Annotations["kcp.io/cluster"] != s.name {
						t.Errorf("a token that begins at %q shows %+v", begin, o)
					}
				}
			}
		}
	}
}

// The test requests objects that exist only in another workspace. The server must respond exactly
// as it does for objects that do not exist at all.
func TestOtherWorkspacesAreInvisible(t *testing.T) {
	parallel(t)
	e := start(t)
	run := strings.ToLower(rand.Text()[:8]) // The server outlives each run of the test.
	both := e.sides(t, "told-one-"+run, "told-two-"+run)
	s, other := both[0], both[1]
	other.create(t, "theirs", other.word)
	s.create(t, "mine", s.word)
	e.credential(t, other.name, "second", other.account)
	if _, err := other.client.AtprotoRepos().Create(t.Context(), &v1alpha1.AtprotoRepo{
		ObjectMeta: metav1.ObjectMeta{Name: "theirs"}, Spec: v1alpha1.AtprotoRepoSpec{DID: e.account(t).DID, PDS: e.pds.URL, Access: v1alpha1.AccessRead},
	}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	body := func(name, spec string) string {
		return `{"apiVersion":"socialweb.computer/v1alpha1","kind":"Infra","metadata":{"name":"` + name + `"},"spec":` + spec + `}`
	}
	// Each request is sent twice. The first time, NAME is replaced with the name of an object in
	// the other workspace. The second time, it is replaced with a name that exists nowhere.
	for _, r := range []request{
		{path: infras + "/NAME"},
		{path: infras + "/NAME?resourceVersion=0"},
		{path: infras + "/NAME/status"},
		{path: infras + "?fieldSelector=metadata.name%3DNAME"},
		{path: infras + "?fieldSelector=metadata.name%3DNAME&resourceVersion=0"},
		{path: infras + "?fieldSelector=metadata.name%3DNAME", accept: asTable},
		{path: infras + "?fieldSelector=spec.NAME%3Dx"},
		{method: http.MethodPut, path: infras + "/NAME", body: body("NAME", `{"description":"x"}`)},
		{method: http.MethodPatch, path: infras + "/NAME", kind: mergePatch, body: `{"spec":{"description":"x"}}`},
		{method: http.MethodPatch, path: infras + "/NAME", kind: jsonPatch, body: `[{"op":"remove","path":"/spec/description"}]`},
		{method: http.MethodPatch, path: infras + "/NAME/status", kind: mergePatch, body: `{"status":{"phase":"Deployed"}}`},
		{method: http.MethodDelete, path: infras + "/NAME"},
		{method: http.MethodDelete, path: infras + "/NAME?dryRun=All"},
		{method: http.MethodDelete, path: infras + "?fieldSelector=metadata.name%3DNAME&dryRun=All"},
		{method: http.MethodPost, path: infras, body: body("bound", `{"record":{"repoRef":{"name":"NAME"}}}`)},
		{method: http.MethodPost, path: infras + "?dryRun=All", body: body("bound", `{"record":{"repoRef":{"name":"NAME"}}}`)},
		{method: http.MethodPost, path: infras, body: body("followed", `{"record":{"repoRef":{"name":"main"},"uri":"`+s.account.URI(collection, "NAME")+`"}}`)},
		{path: groupPath + "/atprotorepos/NAME"},
		{method: http.MethodDelete, path: groupPath + "/atprotorepos/NAME"},
		{method: http.MethodPost, path: groupPath + "/infracollections?dryRun=All", body: `{"apiVersion":"socialweb.computer/v1alpha1","kind":"InfraCollection","metadata":{"name":"c"},"spec":{"repoRef":{"name":"NAME"}}}`},
	} {
		get := func(name string) (int, string) {
			q := r
			q.path = strings.ReplaceAll(r.path, "NAME", name)
			if b, ok := r.body.(string); ok {
				q.body = strings.ReplaceAll(b, "NAME", name)
			}
			var a response
			waitFor(t, "a response", func() error {
				if a = s.doAndScan(t, q); a.later() {
					return a.err()
				}
				return nil
			})
			return a.status, normalize(strings.ReplaceAll(a.body, name, "NAME"))
		}
		status, text := get("theirs")
		ofNobody, textOfNobody := get("nobody")
		if status != ofNobody || text != textOfNobody {
			t.Errorf("%s %s: %d %s\nwant the same as for a name that exists nowhere: %d %s", r.method, r.path, status, text, ofNobody, textOfNobody)
		}
	}
	// A dry run considers only its own workspace.
	if a := s.doAndScan(t, request{method: http.MethodPost, path: infras + "?dryRun=All", body: body("theirs", `{}`)}); a.status != http.StatusCreated {
		t.Errorf("dry run of a name that another workspace uses: got %d %s, want 201", a.status, a.body)
	}
	if a := s.doAndScan(t, request{method: http.MethodPost, path: infras + "?dryRun=All", body: body("mine", `{}`)}); a.status != http.StatusConflict {
		t.Errorf("dry run of a name that is in use: got %d %s, want 409", a.status, a.body)
	}
	// A new object must not be able to bind to the other workspace's record, even if the object
	// specifies that record's URI.
	a := s.do(t, request{method: http.MethodPost, path: infras, body: body("followed", `{"record":{"repoRef":{"name":"main"},"uri":"`+other.account.URI(collection, "theirs")+`"}}`)})
	if a.status != http.StatusUnprocessableEntity {
		t.Errorf("binding to another workspace's record: got %d %s, want 422", a.status, a.body)
	}
	for _, l := range []request{{path: infras}, {path: groupPath + "/atprotorepos"}, {path: infras + "/mine"}} {
		s.doAndScan(t, l)
	}
	for _, l := range s.leaks {
		t.Error(l)
	}
	if r := other.record(t, "theirs"); r["description"] != other.word {
		t.Errorf("the other workspace's record changed: %v", r)
	}
	if got := other.infra(t, "theirs"); got.Generation != 1 || got.Status.Phase == v1alpha1.PhaseDeployed {
		t.Errorf("the other workspace's object changed: %+v", got)
	}
}

var timestamp = regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`)

// normalize removes the times and the metadata fields that differ between otherwise equal responses.
func normalize(body string) string {
	body = timestamp.ReplaceAllString(body, "TIME")
	var v map[string]any
	if json.Unmarshal([]byte(body), &v) != nil {
		return body
	}
	if m, ok := v["metadata"].(map[string]any); ok {
		for _, k := range []string{"resourceVersion", "uid", "creationTimestamp", "managedFields"} {
			delete(m, k)
		}
	}
	b, err := json.Marshal(v)
	if err != nil {
		return body
	}
	return string(b)
}

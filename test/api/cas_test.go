package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// race runs concurrent writers against the same records. Each attempt appends a unique token to the
// description. The tokens reveal whether an acknowledged edit was lost, or a rejected edit was
// applied.
//
// Each request is sent only once, without client-go's retries. If a request were retried after a
// 504, the retry would conflict with the first attempt.
type race struct {
	*env
	t testing.TB

	mu      sync.Mutex
	acked   map[string][]string        // tokens of acknowledged writes, by record
	unknown map[string]map[string]bool // tokens of writes with an unknown outcome, by record
	next    int
}

func (r *race) token() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next++
	return fmt.Sprintf("t%d", r.next)
}

func (r *race) acknowledged(name, token string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.acked[name] = append(r.acked[name], token)
}

func (r *race) markUnknown(name, token string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.unknown[name] == nil {
		r.unknown[name] = map[string]bool{}
	}
	r.unknown[name][token] = true
}

// The "put" method appends a token. It reads the object, and then sends a PUT request with the
// object's resourceVersion.
func (r *race) put(ctx context.Context, name string) (bool, error) {
	obj, err := r.client.Infras().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return false, err
	}
	token := r.token()
	obj.Spec.Description += " " + token
	return r.outcome(name, token, r.doCtx(ctx, request{method: http.MethodPut, path: infras + "/" + name, body: obj}))
}

// The "patch" method appends a token. It reads the object, and then sends a merge patch with the
// object's resourceVersion.
func (r *race) patch(ctx context.Context, name string) (bool, error) {
	obj, err := r.client.Infras().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return false, err
	}
	token := r.token()
	body := fmt.Sprintf(`{"metadata":{"resourceVersion":%q},"spec":{"description":%q}}`, obj.ResourceVersion, obj.Spec.Description+" "+token)
	return r.outcome(name, token, r.doCtx(ctx, request{method: http.MethodPatch, path: infras + "/" + name, kind: mergePatch, body: body}))
}

// The "swap" method appends a token directly at the PDS. It calls getRecord, and then calls
// putRecord with the precondition swapRecord.
func (r *race) swap(ctx context.Context, name string) (bool, error) {
	got, err := r.account.read(ctx, infraCollection, name)
	if err != nil {
		return false, err
	}
	token := r.token()
	value, _ := got.body["value"].(record)
	value["description"] = value["description"].(string) + " " + token
	ok, err := r.account.swap(ctx, name, got.text("cid"), value)
	if ok {
		r.acknowledged(name, token)
	}
	return ok, err
}

// outcome stores the result of an API write, and reports whether the write was acknowledged. The
// only permitted rejection is 409. A 504 means that the edit may or may not have been applied. The
// server returns 504 if it has called putRecord and many other writes change the record before the
// request ends.
func (r *race) outcome(name, token string, a response) (bool, error) {
	switch {
	case a.err != nil:
		return false, a.err
	case a.status == http.StatusOK:
		r.acknowledged(name, token)
		return true, nil
	case a.status == http.StatusConflict:
		return false, nil
	case a.status == http.StatusGatewayTimeout:
		r.markUnknown(name, token)
		return false, nil
	}
	return false, fmt.Errorf("write of %s: %d %s", name, a.status, a.body)
}

// Some writers append to the same records, both through the API (PUT and merge patch) and directly
// at the PDS. Meanwhile, other writers set labels. In the end, each acknowledged edit must be
// present exactly once, and no rejected edit may be present. An edit with an unknown outcome may be
// present at most once.
func TestNoEditIsLost(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, a *account) {
		r := &race{env: newEnv(t, a), t: t, acked: map[string][]string{}, unknown: map[string]map[string]bool{}}
		names := []string{"x", "y"}
		for _, n := range names {
			r.create(t, newInfra(n, "start"))
		}
		const edits = 4 // acknowledged edits per writer and record
		writers := []func(context.Context, string) (bool, error){r.put, r.put, r.put, r.patch, r.patch, r.swap, r.swap, r.swap}
		g, ctx := errgroup.WithContext(t.Context())
		for _, write := range writers {
			g.Go(func() error {
				for done := 0; done < edits*len(names); {
					ok, err := write(ctx, names[done%len(names)])
					if err != nil {
						return err
					}
					if ok {
						done++
					}
				}
				return nil
			})
		}
		for w := range 2 {
			g.Go(func() error { return r.label(ctx, names, w) })
		}
		if err := g.Wait(); err != nil {
			t.Fatal(err)
		}
		for _, n := range names {
			r.check(n, edits*len(writers))
		}
	})
}

// labels is the number of labels that one writer sets on a record. Two writers set labels.
const labels = 8

// label sets labels with unconditional merge patches, which must never be rejected or lost. It
// retries a patch whose outcome is unknown.
func (r *race) label(ctx context.Context, names []string, writer int) error {
	for i := range labels {
		for _, n := range names {
			body := fmt.Sprintf(`{"metadata":{"labels":{"w%d-%d":"y"}}}`, writer, i)
			patch := request{method: http.MethodPatch, path: infras + "/" + n, kind: mergePatch, body: body}
			a := r.doCtx(ctx, patch)
			for a.status == http.StatusGatewayTimeout {
				a = r.doCtx(ctx, patch)
			}
			if a.err != nil || a.status != http.StatusOK {
				return fmt.Errorf("label patch: %d %s %w", a.status, a.body, a.err)
			}
		}
	}
	return nil
}

func (r *race) check(name string, edits int) {
	r.t.Helper()
	obj := r.infra(r.t, name)
	value, cid := r.account.get(r.t, name)
	if value["description"] != obj.Spec.Description || obj.Status.Record.CID != cid {
		r.t.Errorf("%s: object has %q with CID %s, want the record's %q with CID %s", name, obj.Spec.Description, obj.Status.Record.CID, value["description"], cid)
	}
	got := strings.Fields(strings.TrimPrefix(obj.Spec.Description, "start"))
	known := slices.DeleteFunc(slices.Clone(got), func(token string) bool { return r.unknown[name][token] })
	want := slices.Clone(r.acked[name])
	slices.Sort(got)
	slices.Sort(known)
	slices.Sort(want)
	if !slices.Equal(known, want) || len(want) != edits || len(slices.Compact(slices.Clone(got))) != len(got) {
		r.t.Errorf("%s: got %d tokens %v, want the %d acknowledged tokens %v and at most one each of %v", name, len(got), got, len(want), want, r.unknown[name])
	}
	if len(obj.Labels) != 2*labels {
		r.t.Errorf("%s: got %d labels, want %d", name, len(obj.Labels), 2*labels)
	}
}

// In this test, a client reads an object, and someone then edits the record directly at the PDS.
// When the client writes its outdated copy, it must get 409, whether or not the server has seen the
// edit. If the server had not seen the edit, the object also gets the SyncConflict condition. The
// next write of the declaration clears that condition.
func TestStaleWriteIsRefused(t *testing.T) {
	t.Parallel()
	for _, seen := range []bool{true, false} {
		t.Run(fmt.Sprintf("edit seen before: %t", seen), func(t *testing.T) {
			t.Parallel()
			onBoth(t, func(t *testing.T, a *account) {
				e := newEnv(t, a, withoutEvents)
				stale := e.createAndSync(t, newInfra("a", "one"))
				a.put(t, "a", infraRecord("two"))
				if seen {
					e.infra(t, "a")
				}
				stale.Spec.Description = "three"
				_, err := e.client.Infras().Update(t.Context(), stale, metav1.UpdateOptions{})
				if !apierrors.IsConflict(err) {
					t.Fatalf("stale PUT: got %v, want a conflict", err)
				}
				if value, _ := a.get(t, "a"); value["description"] != "two" {
					t.Errorf("record = %v, want description two", value)
				}
				got := e.infra(t, "a")
				c := condition(got, v1alpha1.ConditionSyncConflict)
				if got.Spec.Description != "two" || !seen && (c.Status != metav1.ConditionTrue || c.Reason != v1alpha1.ReasonRecordWon) {
					t.Errorf("description = %q, condition = %+v, want two and RecordWon", got.Spec.Description, c)
				}
				if err := contains(c.Message, stale.ResourceVersion, got.Status.Record.CID); !seen && err != nil {
					t.Error(err)
				}
				after := e.change(t, "a", func(i *v1alpha1.Infra) { i.Spec.Description = "four" })
				if c := condition(after, v1alpha1.ConditionSyncConflict); c.Status == metav1.ConditionTrue {
					t.Errorf("SyncConflict = %+v after a successful write, want it cleared", c)
				}
			})
		})
	}
}

// A dry run changes nothing. Even a dry run that conflicts with an external edit must not set a
// condition on the object.
func TestDryRunChangesNothing(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	e.create(t, newInfra("a", "one"))
	e.awaitSync(t)
	made := e.infra(t, "a")
	before, rev := e.account.raw(t, "a"), e.account.rev(t)
	made.Spec.Description = "two"
	got, err := e.client.Infras().Update(t.Context(), made, metav1.UpdateOptions{DryRun: []string{metav1.DryRunAll}})
	if err != nil || got.Spec.Description != "two" {
		t.Fatalf("dry run = %v, %v, want description two", got, err)
	}
	if err := e.client.Infras().Delete(t.Context(), "a", metav1.DeleteOptions{DryRun: []string{metav1.DryRunAll}}); err != nil {
		t.Fatal(err)
	}
	if _, err := e.client.Infras().Create(t.Context(), newInfra("b", "x"), metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}}); err != nil {
		t.Fatal(err)
	}
	after := e.infra(t, "a")
	if e.account.raw(t, "a") != before || e.account.rev(t) != rev || after.ResourceVersion != made.ResourceVersion {
		t.Errorf("dry runs changed the object: record %s at rev %s, resourceVersion %s; want %s at %s, %s",
			e.account.raw(t, "a"), e.account.rev(t), after.ResourceVersion, before, rev, made.ResourceVersion)
	}
	e.account.put(t, "a", infraRecord("elsewhere"))
	got.Spec.Description = "three"
	_, _ = e.client.Infras().Update(t.Context(), got, metav1.UpdateOptions{DryRun: []string{metav1.DryRunAll}})
	if c := condition(e.infra(t, "a"), v1alpha1.ConditionSyncConflict); c.Status == metav1.ConditionTrue {
		t.Errorf("a dry run set the condition %+v", c)
	}
}

// Any number of concurrent patches without preconditions must all succeed. A 409 is not acceptable,
// because neither kubectl nor client-go would retry the patch.
//
// The patches queue behind each other, and the queue has a timeout, so this test runs alone.
func TestConcurrentPatchesAllSucceed(t *testing.T) {
	e := newEnv(t, onEmbedded(t))
	e.create(t, newInfra("a", "x"))
	const clients = 50
	answers := make(chan response, clients)
	for i := range clients {
		go func() {
			answers <- e.do(t, request{method: http.MethodPatch, path: infras + "/a", kind: mergePatch, body: fmt.Sprintf(`{"metadata":{"labels":{"l%d":"x"}},"spec":{"description":"of %d"}}`, i, i)})
		}()
	}
	for range clients {
		if a := <-answers; a.err != nil || a.status != http.StatusOK {
			t.Errorf("PATCH = %d %s %v, want 200", a.status, a.body, a.err)
		}
	}
	if n := len(e.infra(t, "a").Labels); n != clients {
		t.Errorf("%d labels, want %d", n, clients)
	}
}

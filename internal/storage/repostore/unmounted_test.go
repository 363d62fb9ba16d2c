package repostore

import (
	"context"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/warning"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
)

// In this test, a repository has stored objects but cannot be mounted. Consistent reads must fail,
// because those objects may be outdated. If stale reads are allowed, the reads succeed with a
// warning.
func TestExpectedRepo(t *testing.T) {
	r := newReplicaWithObject(t)
	r.hub.RemoveRepo(r.ws, testRepo)
	expected := ExpectedRepo{Workspace: r.ws, Name: testRepo, DID: testDID, Reason: "its PDS has a typo"}
	reads := map[string]func(context.Context) error{
		"LIST":                      func(ctx context.Context) error { _, err := r.list(ctx); return err },
		"GET":                       func(ctx context.Context) error { _, err := r.get(ctx, "o"); return err },
		"GET of an unknown name":    func(ctx context.Context) error { _, err := r.get(ctx, "unknown"); return err },
		"create":                    func(ctx context.Context) error { _, err := r.create(ctx, aWidget("o", "x")); return err },
		"current revision":          func(ctx context.Context) error { _, err := r.store.GetCurrentResourceVersion(ctx); return err },
		"update of an unknown name": func(ctx context.Context) error { _, err := r.update(ctx, "unknown", "", public("x", "l")); return err },
		"delete of an unknown name": func(ctx context.Context) error { return r.delete(ctx, "unknown") },
	}
	refused := func() {
		t.Helper()
		for what, read := range reads {
			if err := read(r.ctx()); !apierrors.IsServiceUnavailable(err) ||
				!strings.Contains(err.Error(), `"`+testRepo+`"`) || !strings.Contains(err.Error(), "typo") {
				t.Errorf("%s: %v, want 503 with the repository's name and the reason", what, err)
			}
		}
	}
	r.hub.ExpectRepo(expected)
	refused()
	expected.StaleReads = true
	r.hub.ExpectRepo(expected)
	for what, read := range reads {
		got := &warnings{}
		err := read(warning.WithWarningRecorder(r.ctx(), got))
		if err != nil && !storage.IsNotFound(err) && !storage.IsExist(err) || len(got.all) == 0 || !strings.Contains(got.all[0], testRepo) {
			t.Errorf("%s, stale: %v, warnings %q, want a stale result with a warning", what, err, got.all)
		}
	}
	expected.StaleReads = false

	// Reads succeed if another AtprotoRepo serves the same account.
	r.hub.ExpectRepo(expected)
	r.hub.SetRepo(MountedRepo{Workspace: r.ws, Name: "other", Repo: r.repo, Access: AccessReadWrite})
	if _, err := r.list(r.ctx()); err != nil {
		t.Errorf("list with a second AtprotoRepo: %v, want success", err)
	}
	r.hub.RemoveRepo(r.ws, "other")
	refused()

	// Once the repository is mounted, a late call to ExpectRepo has no effect.
	r.mount(AccessReadWrite)
	r.hub.ExpectRepo(expected)
	if _, err := r.list(r.ctx()); err != nil {
		t.Errorf("list after mounting: %v, want success", err)
	}
	r.hub.RemoveRepo(r.ws, testRepo)
	if _, err := r.list(r.ctx()); err != nil {
		t.Errorf("without an AtprotoRepo: %v, want success", err)
	}
}

// An unmounted repository normally does not block reads if it has no objects. However, it does
// block reads if it has been served in the past, because it may have new records.
func TestExpectedRepoWithoutObjects(t *testing.T) {
	r := newReplicaWithObject(t)
	typo := ExpectedRepo{Workspace: r.ws, Name: "typo", DID: "did:plc:carolcarolcarolcarolcarol", Reason: "no such account"}
	r.hub.ExpectRepo(typo)
	if _, err := r.list(r.ctx()); err != nil {
		t.Errorf("list with a repository that was never served: %v, want success", err)
	}
	if _, err := r.get(r.ctx(), "o"); err != nil {
		t.Errorf("GET: %v", err)
	}
	typo.Served = true
	r.hub.ExpectRepo(typo)
	if _, err := r.list(r.ctx()); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("list with a repository that was served before: %v, want 503", err)
	}
	if err := r.hub.barrier(workspaces.With(r.ctx(), "elsewhere")); err != nil {
		t.Errorf("another workspace: %v, want success", err)
	}
}

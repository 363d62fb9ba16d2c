package repostore

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/warning"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// warnings collects a request's warnings. Like the API server's recorder, it drops duplicates. A
// list request can try the cache first and then fall back to the storage. The read barrier then
// runs twice, and adds the same warning twice.
type warnings struct {
	mu  sync.Mutex
	all []string
}

func (w *warnings) AddWarning(_, text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.Contains(w.all, text) {
		w.all = append(w.all, text)
	}
}

// If an AtprotoRepo allows stale reads, a read request succeeds during a PDS outage. The response
// has a warning that names the repository and the rev.
func TestStaleReads(t *testing.T) {
	w := newWorld(t)
	r := w.prepareLive("A")
	r.hub.SetRepo(MountedRepo{Workspace: w.ws, Name: testRepo, Repo: w.repo, Source: r.src, Default: true, Access: AccessReadWrite, StaleReads: true})
	r.hub.SetMountsLoaded()
	r.run()
	if _, err := r.create(r.ctx(), aWidget("o", "base")); err != nil {
		t.Fatal(err)
	}
	if _, err := r.list(r.ctx()); err != nil {
		t.Fatal(err)
	}
	w.repo.setDown(atproto.ErrUnavailable)
	for what, read := range map[string]func(context.Context) error{
		"GET":  func(ctx context.Context) error { _, err := r.get(ctx, "o"); return err },
		"LIST": func(ctx context.Context) error { _, err := r.list(ctx); return err },
	} {
		got := &warnings{}
		if err := read(warning.WithWarningRecorder(r.ctx(), got)); err != nil {
			t.Errorf("%s: %v, want success", what, err)
		}
		want := fmt.Sprintf("AtprotoRepo %q is unavailable; this response shows it at rev %q or later", testRepo, w.repo.head())
		if len(got.all) != 1 || got.all[0] != want {
			t.Errorf("%s: warnings %q, want %q", what, got.all, want)
		}
	}
	got := &warnings{}
	if _, err := r.get(warning.WithWarningRecorder(r.ctx(), got), "unknown"); !storage.IsNotFound(err) || len(got.all) != 1 {
		t.Errorf("GET of an unknown name: %v, warnings %q, want NotFound and one warning", err, got.all)
	}
	w.repo.setDown(nil)
	got = &warnings{}
	if _, err := r.list(warning.WithWarningRecorder(r.ctx(), got)); err != nil || len(got.all) > 0 {
		t.Errorf("after the outage: %v, warnings %q, want success and no warnings", err, got.all)
	}
}

// Otherwise a short outage would remain a problem, and would be notified.
func TestRepositoryIsReachableAfterAnOutageWithoutARead(t *testing.T) {
	w := newWorld(t)
	r := w.prepareLive("A")
	r.hub.SetRepo(MountedRepo{Workspace: w.ws, Name: testRepo, Repo: w.repo, Source: r.src, Default: true, Access: AccessReadWrite})
	r.hub.SetMountsLoaded()
	r.run()
	_, err := r.list(r.ctx())
	require.NoError(t, err)
	w.repo.setDown(atproto.ErrUnavailable)
	_, err = r.list(r.ctx())
	require.Error(t, err)

	w.repo.setDown(nil)
	require.Eventually(t, func() bool {
		state, _ := r.hub.RepoState(w.ws, testRepo)
		return state.Reachable
	}, 30*time.Second, 10*time.Millisecond)
}

// Consistent reads and create requests fail until every AtprotoRepo is loaded.
func TestMountsNotLoaded(t *testing.T) {
	w := newWorld(t)
	r := w.prepareLive("A")
	r.run()
	if _, err := r.get(r.ctx(), "o"); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("GET: %v, want 503", err)
	}
	if _, err := r.list(r.ctx()); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("LIST: %v, want 503", err)
	}
	if _, err := r.create(r.ctx(), aWidget("o", "base")); !apierrors.IsServiceUnavailable(err) {
		t.Errorf("create: %v, want 503", err)
	}
	if err := r.hub.Ready(); err == nil {
		t.Error("Ready succeeded before the repositories were loaded")
	}
	if _, err := r.cached(); err != nil {
		t.Errorf("LIST with resourceVersion=0: %v, want success", err)
	}
	r.hub.SetMountsLoaded()
	if _, err := r.list(r.ctx()); err != nil {
		t.Errorf("LIST after the repositories were loaded: %v, want success", err)
	}
}

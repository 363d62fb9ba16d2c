package repostore

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/bluesky-social/indigo/atproto/syntax"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// fakeHeadRepo is a repository whose head the test can override.
type fakeHeadRepo struct {
	*memRepo
	rev string // empty for the real head
}

func (b *fakeHeadRepo) LatestCommit(ctx context.Context) (atproto.Commit, error) {
	c, err := b.memRepo.LatestCommit(ctx)
	if b.rev != "" {
		c.Rev = b.rev
	}
	return c, err
}

// If the PDS returns an implausible head, the repository is treated as unavailable until the PDS
// returns a valid head.
func TestImplausibleHead(t *testing.T) {
	r := newReplicaWithObject(t)
	b := &fakeHeadRepo{memRepo: r.repo}
	r.mount(AccessReadWrite, func(m *MountedRepo) { m.Repo = b })
	if _, err := r.list(r.ctx()); err != nil {
		t.Fatal(err)
	}
	before, _ := r.hub.RepoState(r.ws, testRepo)
	for _, rev := range []string{"zzzzzzzzzzzzz", "no TID", syntax.NewTIDFromTime(time.Now().Add(time.Hour), 1).String()} {
		b.rev = rev
		if _, err := r.list(r.ctx()); !apierrors.IsServiceUnavailable(err) || !strings.Contains(err.Error(), rev) {
			t.Errorf("head %q: %v, want 503 that names the rev", rev, err)
		}
		r.hub.pollHead(r.ctx(), r.m())
		b.rev = ""
		if _, err := r.list(r.ctx()); err != nil {
			t.Errorf("after head %q: %v, want success", rev, err)
		}
		if st, _ := r.hub.RepoState(r.ws, testRepo); st.Rev != before.Rev || !st.CaughtUp {
			t.Errorf("after head %q: %+v, want the real head and CaughtUp", rev, st)
		}
	}
	b.rev = syntax.NewTIDFromTime(time.Now().Add(time.Minute), 1).String() // The PDS's clock is slightly ahead.
	if _, err := r.m().latest(r.ctx()); err != nil {
		t.Errorf("with a clock that is slightly ahead: %v, want success", err)
	}
}

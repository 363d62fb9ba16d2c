package repostore

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// wantUnknown checks that err is the 504 error that reports an unknown outcome. The error must have
// Retry-After if and only if the retry argument is true.
func wantUnknown(t *testing.T, what string, err error, retry bool) {
	t.Helper()
	if seconds, ok := apierrors.SuggestsClientDelay(err); !apierrors.IsTimeout(err) || ok != retry || ok && seconds < 1 {
		t.Errorf("%s: got %v with Retry-After %d s (set: %t), want 504 with Retry-After only for an idempotent write", what, err, seconds, ok)
	}
}

// If the outcome of a write is unknown, the error has Retry-After only if the write is idempotent.
func TestUnknownOutcomeIsRetriedOnlyIfIdempotent(t *testing.T) {
	r := newReplicaWithObject(t)
	patched := aWidget("p", "x")
	if _, err := r.create(r.ctx(), patched); err != nil {
		t.Fatal(err)
	}
	r.repo.setDown(atproto.ErrUnknownOutcome)
	generated := aWidget("g-1", "x")
	generated.GenerateName = "g-"
	for _, c := range []struct {
		name  string
		write func() error
		retry bool
	}{
		{"a creation", func() error { _, err := r.create(r.ctx(), aWidget("c", "x")); return err }, true},
		{"a creation with generateName", func() error { _, err := r.create(r.ctx(), generated); return err }, false},
		{"a non-idempotent update", func() error {
			_, err := r.update(WithNonIdempotent(r.ctx()), "p", "", func(w *widget) error { w.Spec.Text = "once"; return nil })
			return err
		}, false},
	} {
		wantUnknown(t, c.name, c.write(), c.retry)
	}
}

// stripRetryAfter does not change the errors of writes that were refused or never sent.
func TestDefiniteErrorsKeepRetryAfter(t *testing.T) {
	ctx := WithNonIdempotent(context.Background())
	for _, err := range []error{nil, unavailable(atproto.ErrUnavailable), apierrors.NewConflict(noResource, "a", ErrContended)} {
		if got := stripRetryAfter(ctx, runtime.Object(nil), err); got != err { //nolint:errorlint // the test requires the identical error
			t.Errorf("stripRetryAfter(%v) = %v, want the same error", err, got)
		}
	}
}

// downKV is an etcd client whose calls all fail.
type downKV struct{ clientv3.KV }

func (downKV) Txn(context.Context) clientv3.Txn { return downTxn{} }
func (downKV) Get(context.Context, string, ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	return nil, rpctypes.ErrNoLeader
}

type downTxn struct{}

func (t downTxn) If(...clientv3.Cmp) clientv3.Txn      { return t }
func (t downTxn) Then(...clientv3.Op) clientv3.Txn     { return t }
func (t downTxn) Else(...clientv3.Op) clientv3.Txn     { return t }
func (downTxn) Commit() (*clientv3.TxnResponse, error) { return nil, rpctypes.ErrNoLeader }

// In this test, etcd fails after the record was written. The server will finish the write later, so
// the response must report an unknown outcome instead of a failure. For a create request with
// generateName, the response must not have Retry-After.
func TestEtcdFailureAfterAPutIsAnUnknownOutcome(t *testing.T) {
	r := newReplicaWithObject(t)
	for _, name := range []string{"updated", "deleted"} {
		if _, err := r.create(r.ctx(), aWidget(name, "x")); err != nil {
			t.Fatal(err)
		}
	}
	hub, etcd := r.store.hub, r.store.hub.db.Etcd
	hub.failpoint = func(point string) bool {
		if strings.HasSuffix(point, ".before-view") {
			hub.db.Etcd = &clientv3.Client{KV: downKV{}}
		}
		return false
	}
	generated := aWidget("g-1", "x")
	generated.GenerateName = "g-"
	for _, c := range []struct {
		name  string
		write func() error
		text  any // the record's expected text
		retry bool
	}{
		{"named", func() error { _, err := r.create(r.ctx(), aWidget("named", "x")); return err }, "x", true},
		{"g-1", func() error { _, err := r.create(r.ctx(), generated); return err }, "x", false},
		{"updated", func() error { _, err := r.update(r.ctx(), "updated", "", public("y", "l")); return err }, "y", true},
		{"deleted", func() error { return r.delete(r.ctx(), "deleted") }, nil, true},
	} {
		err := c.write()
		hub.db.Etcd = etcd
		if wantUnknown(t, c.name, err, c.retry); err != nil && !strings.Contains(err.Error(), ErrOvertaken.Error()) {
			t.Errorf("%s: %v, want %v", c.name, err, ErrOvertaken)
		}
		if text := r.repo.value(recordKey(c.name))["text"]; text != c.text {
			t.Errorf("%s: the record has %v, want the write's result", c.name, text)
		}
	}
}

// If an object exceeds etcd's size limit, the request returns 413, even if the record was already
// written to the PDS.
func TestOverLimitAfterAPutIs413(t *testing.T) {
	err := afterPut("put", objectdb.URI{}, fmt.Errorf("view: %w", objectdb.ErrOverLimit))
	if err = ToAPIError(err, noResource, "a"); !apierrors.IsRequestEntityTooLargeError(err) {
		t.Errorf("got %v, want 413", err)
	}
}

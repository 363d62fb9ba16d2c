package bench

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// BenchmarkGet also measures a GET that calls neither etcd nor the PDS. Only the API machinery and TLS take
// time in such a request, so it is a part of the floor.
func BenchmarkGet(b *testing.B) {
	e := start(b, nil)
	if _, err := e.put(b.Context(), "one", "one", ""); err != nil {
		b.Fatal(err)
	}
	t := measure.Turns(b, 5, 300, measure.Timed(e.getOne("")), measure.Timed(e.getOne("0")), measure.Timed(e.getOneRecord))
	ours, cached, theirs := t[0].Median(), t[1].Median(), t[2].Median()
	add(b, result{
		what: "GET of one object", ours: t[0].String(), theirs: "raw getRecord: " + t[2].String(), goal: measure.NearFloor(theirs, theirs, cached),
		where: "the getRecord call plus the cost of a GET with resourceVersion=0, which cannot overlap",
	}, ratio(ours, theirs))
	add(b, result{
		what: "GET with resourceVersion=0", ours: t[1].String(), theirs: "raw getRecord: " + t[2].String(), goal: "—",
		where: "HTTP/2, TLS, authentication and JSON, without backend calls",
	}, ratio(cached, theirs))
}

func (e *env) getOne(resourceVersion string) func(context.Context, int) error {
	return func(ctx context.Context, _ int) error {
		_, err := e.client.SocialwebV1alpha1().Infras().Get(ctx, "one", metav1.GetOptions{ResourceVersion: resourceVersion})
		return err
	}
}

func (e *env) getOneRecord(ctx context.Context, _ int) error {
	return e.xrpc(ctx, http.MethodGet, fmt.Sprintf("com.atproto.repo.getRecord?repo=%s&collection=%s&rkey=one", e.did(), collection), nil, &struct{}{})
}

// BenchmarkGetBusy measures a GET while another record is written continuously, so that the
// repository's head moves between any two reads.
func BenchmarkGetBusy(b *testing.B) {
	e := start(b, nil)
	if _, err := e.put(b.Context(), "one", "one", ""); err != nil {
		b.Fatal(err)
	}
	cid, err := e.put(b.Context(), "other", "0", "")
	if err != nil {
		b.Fatal(err)
	}
	ctx, stop := context.WithCancel(b.Context())
	ended := make(chan error, 1)
	go func() {
		for i := 1; ctx.Err() == nil; i++ {
			next, err := e.put(ctx, "other", fmt.Sprint(i), cid)
			if err != nil {
				ended <- err
				return
			}
			cid = next
		}
		ended <- nil
	}()
	ours, theirs := alternate(b, 300, e.getOne(""), e.getOneRecord)
	stop()
	if err := <-ended; err != nil && ctx.Err() == nil {
		b.Fatal(err)
	}
	add(b, result{
		what: "GET of one object, during continuous writes to another record", ours: ours.String(), theirs: "raw getRecord: " + theirs.String(), goal: "—",
		where: "the same as for an idle repository, because only this record is read. Both sides wait for the writes in the PDS",
	}, ratio(ours.median(), theirs.median()))
}

func BenchmarkPatch(b *testing.B) {
	e := start(b, nil)
	ctx := b.Context()
	if _, err := e.put(ctx, "ours", "0", ""); err != nil {
		b.Fatal(err)
	}
	cid, err := e.put(ctx, "theirs", "0", "")
	if err != nil {
		b.Fatal(err)
	}
	ours, theirs := alternate(b, 150, func(ctx context.Context, i int) error {
		patch := fmt.Appendf(nil, `{"spec":{"description":"%d"}}`, i+1)
		_, err := e.client.SocialwebV1alpha1().Infras().Patch(ctx, "ours", types.MergePatchType, patch, metav1.PatchOptions{})
		return err
	}, func(ctx context.Context, i int) (err error) {
		cid, err = e.put(ctx, "theirs", fmt.Sprint(i+1), cid)
		return err
	})
	add(b, result{
		what: "PATCH of the declaration", ours: ours.String(), theirs: "raw putRecord with swap: " + theirs.String(), goal: "≤ 1.5",
		where: "the putRecord call plus two etcd writes, for the intent and the view",
	}, ratio(ours.median(), theirs.median()))
}

// BenchmarkPatchPrivate compares a patch of a label with its two steps. A patch of a finalizer is the
// same write without the check of the record.
func BenchmarkPatchPrivate(b *testing.B) {
	e := start(b, nil)
	if _, err := e.put(b.Context(), "one", "0", ""); err != nil {
		b.Fatal(err)
	}
	t := measure.Turns(b, 5, 300, measure.Timed(e.patchLabel), measure.Timed(e.patchFinalizer), measure.Timed(e.getOneRecord))
	steps := t[1].Median() + t[2].Median()
	add(b, result{
		what: "PATCH of a label", ours: t[0].String(), theirs: "an unchecked write and a raw getRecord: " + measure.Round(steps).String(), goal: "≤ 1.1",
		where: fmt.Sprintf("the getRecord call (%s) and one etcd transaction (%s)", t[2], t[1]),
	}, ratio(t[0].Median(), steps))
}

func (e *env) patchLabel(ctx context.Context, i int) error {
	return e.patchOne(ctx, fmt.Appendf(nil, `{"metadata":{"labels":{"n":"%d"}}}`, i+1))
}

func (e *env) patchFinalizer(ctx context.Context, i int) error {
	return e.patchOne(ctx, fmt.Appendf(nil, `{"metadata":{"finalizers":["example.com/n%d"]}}`, i+1))
}

func (e *env) patchOne(ctx context.Context, patch []byte) error {
	_, err := e.client.SocialwebV1alpha1().Infras().Patch(ctx, "one", types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

//go:build e2e

package controlplane

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// warm is the number of initial requests that are not measured.
const warm = 10

// withinCall reports this server's latency. The baseline is the CRD's latency. The floor adds one direct PDS call
// and the aggregator's hop.
func (e *env) withinCall(b *testing.B, r measure.Row, call string, t []measure.Times) {
	b.Helper()
	ours, crd, raw := t[0].Median(), t[1].Median(), t[2].Median()
	r.Ours = t[0].String()
	r.Theirs, r.Ratio, r.Goal = "CRD: "+t[1].String(), float64(ours)/float64(crd), measure.NearFloor(crd, crd, raw, e.hop(b))
	r.Where = fmt.Sprintf("%s: %s; %s", call, t[2], r.Where)
	add(b, r)
}

// hop returns the time that the aggregator adds to a request.
func (e *env) hop(b *testing.B) time.Duration {
	b.Helper()
	t := measure.Turns(b, warm, *times, getCached(e.ours), getCached(e.direct))
	return t[0].Median() - t[1].Median()
}

// getCached calls neither etcd nor the PDS.
func getCached(s *side) measure.Side {
	return measure.Timed(func(ctx context.Context, _ int) error { return s.get(ctx, name(0), "?resourceVersion=0") })
}

func (e *env) benchGet(b *testing.B) {
	w := e.within(b, "GET", "getRecord")
	t := measure.Turns(b, warm, *times,
		w.during(measure.Timed(func(ctx context.Context, _ int) error { return e.ours.get(ctx, name(0), "") })),
		measure.Timed(func(ctx context.Context, _ int) error { return e.crd.get(ctx, name(0), "") }),
		measure.Timed(e.pds.get))
	e.withinCall(b, measure.Row{What: "GET of one object", Where: w.where(b)}, "raw getRecord", t)
}

func (e *env) benchGetCached(b *testing.B) {
	w := e.within(b, "GET", "")
	t := measure.Turns(b, warm, *times, w.during(getCached(e.ours)), getCached(e.crd))
	add(b, measure.Row{
		What: "GET with resourceVersion=0", Ours: t[0].String(), Theirs: "CRD: " + t[1].String(), Ratio: float64(t[0].Median()) / float64(t[1].Median()), Goal: "—",
		Where: w.where(b),
	})
}

func (e *env) benchPatchLabel(b *testing.B) {
	patch := func(s *side) measure.Side {
		return measure.Timed(func(ctx context.Context, i int) error { return s.patch(ctx, name(1), label("n", i)) })
	}
	w := e.within(b, "PATCH", "getRecord")
	t := measure.Turns(b, warm, *times, w.during(patch(e.ours)), patch(e.crd), measure.Timed(e.pds.get))
	e.withinCall(b, measure.Row{What: "Merge-patch of a label", Where: w.where(b)}, "raw getRecord", t)
}

func (e *env) benchPatchDeclaration(b *testing.B) {
	patch := func(s *side) measure.Side {
		return measure.Timed(func(ctx context.Context, i int) error {
			return s.patch(ctx, name(2), fmt.Sprintf(`{"spec":{"description":"%d"}}`, i))
		})
	}
	w := e.within(b, "PATCH", "putRecord")
	t := measure.Turns(b, warm, *times, w.during(patch(e.ours)), patch(e.crd), measure.Timed(e.pds.put))
	e.withinCall(b, measure.Row{What: "Merge-patch of the declaration", Where: w.where(b)}, "raw putRecord with swap", t)
}

// benchWatch measures the time from a label patch to its watch event.
func (e *env) benchWatch(b *testing.B) {
	ours, crd := e.events(b, e.ours), e.events(b, e.crd)
	t := measure.Turns(b, warm, *times, ours, crd, measure.Timed(e.pds.get))
	add(b, measure.Row{
		What: "Time from a label patch to its watch event", Ours: t[0].String(), Theirs: "CRD: " + t[1].String(),
		Ratio: float64(t[0].Median()) / float64(t[1].Median()), Goal: measure.NearFloor(t[1].Median(), t[1].Median(), t[2].Median(), e.hop(b)),
		Where: "the patch with its getRecord call, the etcd watch and cache (the same code on both sides), and proxying the event through the aggregator",
	})
}

// events returns a function to benchmark. That function patches a label, and returns the time until
// the watch event arrives.
func (e *env) events(b *testing.B, s *side) measure.Side {
	b.Helper()
	ctx, cancel := context.WithCancel(b.Context())
	body, err := s.watch(ctx, newClient(b, plane.Config()), s.now(b))
	require.NoError(b, err)
	lines := make(chan line, 100)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer close(lines)
		defer body.Close() //nolint:errcheck // it ends with ctx
		read(ctx, body, func(l line) { lines <- l })
	}()
	b.Cleanup(func() {
		cancel()
		for range lines { // drain the channel until the reader has stopped
		}
		<-done
	})
	return func(ctx context.Context, i int) (time.Duration, error) {
		mark := fmt.Appendf(nil, `"w":"%d"`, i)
		answer := make(chan error, 1)
		begin := time.Now()
		go func() { answer <- s.patch(ctx, name(3), label("w", i)) }()
		for l := range lines {
			if bytes.Contains(l.text, mark) {
				return l.at.Sub(begin), <-answer
			}
		}
		return 0, errors.New("the watch ended")
	}
}

func label(key string, i int) string {
	return fmt.Sprintf(`{"metadata":{"labels":{%q:"%d"}}}`, key, i)
}

//go:build e2e

package controlplane

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

func (e *env) benchList(b *testing.B) {
	e.lists(b, fmt.Sprintf("Consistent LIST of %d", e.n), "")
	e.lists(b, fmt.Sprintf("LIST of %d with resourceVersion=0", e.n), "?resourceVersion=0")
	e.pagedLists(b)
}

// pagedLists measures the requests of `kubectl get`.
func (e *env) pagedLists(b *testing.B) {
	b.Helper()
	const pageSize = 500
	list := func(s *side) measure.Side {
		return measure.Timed(func(ctx context.Context, _ int) error {
			for token := []byte{}; ; {
				page, err := s.list(ctx, fmt.Sprintf("?limit=%d&continue=%s", pageSize, token))
				_, token, _ = bytes.Cut(page, []byte(`"continue":"`)) // Decoding the page would dominate the time.
				if token, _, _ = bytes.Cut(token, []byte(`"`)); err != nil || len(token) == 0 {
					return err
				}
			}
		})
	}
	t := measure.Turns(b, 2, 10, list(e.ours), list(e.crd))
	add(b, measure.Row{
		What: fmt.Sprintf("LIST of %d in pages of %d", e.n, pageSize), Ours: t[0].String(), Theirs: "CRD: " + t[1].String(),
		Ratio: float64(t[0].Median()) / float64(t[1].Median()), Goal: "≤ 1",
	})
}

func (e *env) lists(b *testing.B, what, query string) {
	b.Helper()
	list := func(s *side, spent *cpu) measure.Side {
		return spent.during(measure.Timed(func(ctx context.Context, _ int) error {
			_, err := s.list(ctx, query)
			return err
		}))
	}
	const warm = 2
	n := max(10, min(50, 100000/e.n))
	var ours, crd cpu
	t := measure.Turns(b, warm, n, list(e.ours, &ours), list(e.crd, &crd), e.listFloor(b, query == ""))
	add(b, measure.Row{
		What: what, Ours: t[0].String(), Theirs: "CRD: " + t[1].String(),
		Ratio: float64(t[0].Median()) / float64(t[1].Median()), Goal: "≤ 0.5", Floor: float64(t[2].Median()) / float64(t[1].Median()),
		Where: fmt.Sprintf("JSON and gzip of %s; CPU of one list: ours %s and kube-apiserver's %s for proxying, for the CRD %s",
			mib(float64(objectSize*e.n)), measure.Round(ours.ours/time.Duration(n+warm)), measure.Round(ours.kube/time.Duration(n+warm)), measure.Round(crd.kube/time.Duration(n+warm))),
	})
}

// listFloor returns the steps of a list that cannot overlap: one request through the aggregator, the PDS's latest
// commit if the list is consistent, and the JSON and gzip of the generic API server.
func (e *env) listFloor(b *testing.B, consistent bool) measure.Side {
	b.Helper()
	data, err := e.ours.list(b.Context(), "")
	require.NoError(b, err)
	var list v1alpha1.InfraList
	require.NoError(b, json.Unmarshal(data, &list))
	compressor, err := gzip.NewWriterLevel(io.Discard, gzip.BestSpeed)
	require.NoError(b, err)
	return measure.Timed(func(ctx context.Context, _ int) error {
		if consistent {
			if err := e.pds.call(ctx, "com.atproto.sync.getLatestCommit?did="+e.pds.did, nil, &struct{}{}); err != nil {
				return err
			}
		}
		compressor.Reset(io.Discard)
		return errors.Join(e.ours.get(ctx, name(0), "?resourceVersion=0"), json.NewEncoder(compressor).Encode(&list), compressor.Close())
	})
}

package atproto

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto/internal/cartest"
)

func TestProofsAreVerified(t *testing.T) {
	p := newRepoPDS(t, one("A"))
	c := p.client(t)
	rec, at, err := c.ProveRecord(t.Context(), testKey)
	if err != nil || rec.Value["description"] != "A" || at.CID != p.built.Root.String() || at.Rev != "3kabcdefghi22" {
		t.Fatalf("ProveRecord = %+v at %v, %v; want record A at the latest commit", rec, at, err)
	}
	if rec, _, err := c.ProveRecord(t.Context(), Key{testKey.Collection, "b"}); err != nil || rec != nil {
		t.Errorf("absent record: got %+v, %v; want nil without an error", rec, err)
	}
	other := one("A")
	other.DID = "did:plc:other"
	without := func(drop string) []byte {
		return p.built.CAR(t, func(b cartest.Block) bool { return b.CID.String() != drop })
	}
	for name, b := range map[string][]byte{
		"other key":     one("A").Build(t).CAR(t, nil),
		"other account": other.Build(t).CAR(t, nil),
		"no commit":     without(p.built.Root.String()),
		"no tree":       without(p.built.Data.String()),
		"no record":     without(rec.CID),
		"truncated":     p.built.CAR(t, nil)[:100],
		"empty":         {},
	} {
		p.respondCAR(proveMethod, b)
		if rec, _, err := c.ProveRecord(t.Context(), testKey); !errors.Is(err, ErrBadData) || rec != nil {
			t.Errorf("%s: got %+v, %v; want ErrBadData", name, rec, err)
		}
	}
}

// The reference PDS can send an incomplete CAR file during a concurrent write. The client must then
// repeat its request.
func TestIncompleteCARsAreFetchedAgain(t *testing.T) {
	p := newRepoPDS(t, one("A"))
	c := p.client(t)
	whole := p.built.CAR(t, nil)
	cut := p.built.CAR(t, func(b cartest.Block) bool { return b.CID != p.built.Data })
	for _, method := range []string{proveMethod, blocksMethod} {
		p.on(method, func(w http.ResponseWriter, _ *http.Request) {
			if p.count(method) < 3 {
				_, _ = w.Write(cut)
				return
			}
			_, _ = w.Write(whole)
		})
	}
	if rec, _, err := c.ProveRecord(t.Context(), testKey); err != nil || rec == nil {
		t.Errorf("ProveRecord = %+v, %v; want the record", rec, err)
	}
	p.respondCAR(proveMethod, cut)
	if all, _, err := c.Export(t.Context(), []string{testKey.Collection}); err != nil || len(all) != 1 {
		t.Errorf("Export = %+v, %v; want 1 record", all, err)
	}
	p.respondCAR(blocksMethod, cut)
	if _, _, err := c.Export(t.Context(), []string{testKey.Collection}); !errors.Is(err, ErrIncomplete) {
		t.Errorf("blocks always missing: got %v, want ErrIncomplete", err)
	}
	if n := p.count(blocksMethod); n != 3+carAttempts {
		t.Errorf("got %d requests for blocks, want %d", n, 3+carAttempts)
	}
}

func TestExportIsIncompleteIfItCannotFinish(t *testing.T) {
	for name, blocks := range map[string]http.HandlerFunc{
		"the PDS lacks getBlocks":  nil,
		"getBlocks takes too long": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
	} {
		p := newRepoPDS(t, one("A"))
		p.respondCAR(proveMethod, p.built.CAR(t, func(b cartest.Block) bool { return b.CID != p.built.Data }))
		p.on(blocksMethod, blocks)
		c := p.fakePDS.client(t, func(cfg *Config) { cfg.Keys, cfg.ExportTimeout = oneKey{p.built.Public}, 300*time.Millisecond })
		if _, _, err := c.Export(t.Context(), []string{testKey.Collection}); !errors.Is(err, ErrIncomplete) {
			t.Errorf("%s: got %v, want ErrIncomplete", name, err)
		}
	}
}

func TestExportRefusesAnAlteredBlock(t *testing.T) {
	p := newRepoPDS(t, one("original"))
	p.respondCAR(proveMethod, p.built.CAR(t, func(b cartest.Block) bool { return b.CID == p.built.Root }))
	p.respondCAR(blocksMethod, bytes.Replace(p.built.CAR(t, nil), []byte("original"), []byte("replaced"), 1))
	if _, _, err := p.client(t).Export(t.Context(), []string{testKey.Collection}); !errors.Is(err, ErrBadData) {
		t.Errorf("got %v, want ErrBadData", err)
	}
}

func TestExportReturnsOnlyItsCollections(t *testing.T) {
	r := cartest.Repo{Records: map[string]map[string]any{}}
	for i := range 50 {
		for _, collection := range []string{"a.b.one", "a.b.two", "a.b.oneandmore"} {
			r.Records[fmt.Sprintf("%s/r%d", collection, i)] = map[string]any{"$type": collection, "n": int64(i)}
		}
	}
	p := newRepoPDS(t, r)
	all, at, err := p.client(t).Export(t.Context(), []string{"a.b.one", "a.b.none"})
	if err != nil || len(all) != 50 || at.CID != p.built.Root.String() {
		t.Fatalf("Export returned %d records at %v, %v; want 50 at the latest commit", len(all), at, err)
	}
	for k, rec := range all {
		if k.Collection != "a.b.one" || rec.Decode().Value["$type"] != "a.b.one" || rec.CID != p.built.CIDs[k.Path()].String() {
			t.Errorf("exported %v = %+v, want an unchanged record of a.b.one", k, rec)
		}
	}
	c := p.fakePDS.client(t, func(cfg *Config) { cfg.Keys, cfg.MaxExportBytes = oneKey{p.built.Public}, 1000 })
	if _, _, err := c.Export(t.Context(), []string{"a.b.one"}); !errors.Is(err, ErrIncomplete) {
		t.Errorf("over the size limit: got %v, want ErrIncomplete", err)
	}
}

package reserve

import (
	"context"
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/budget"
	"socialweb.computer/infra-apiserver/internal/util/awake"
)

const (
	// scanLifetime is how long the result of a scan is used if there is no sign of another writer.
	scanLifetime = time.Minute
	pageSize     = 100
	// pagesPerWrite limits how many pages of records are read before one write. If a scan requires
	// more pages, later writes continue the scan.
	pagesPerWrite = 16
	// pausePerPage spaces out large scans. If a scan reads more than pagesPerWrite pages, each
	// extra page delays the next scan by pausePerPage. With this delay, the scans of a large
	// account use about 5% of the reference PDS's request limit.
	pausePerPage = 2 * time.Second
	// owedPerPoint limits how fast the reserve can grow. Each point that is spent adds at most this
	// many points to the reserve. For example, an rfp costs one putRecord call and requires three
	// more calls later.
	owedPerPoint = 3
)

// scan contains a Ledger that was built by listing the repository's market records. This server's
// later writes also update that Ledger.
type scan struct {
	ledger Ledger
	// expected contains the write points that the PDS would report if no other client had written
	// since the scan began.
	expected budget.WritePoints

	remaining []string // collections that are not fully read
	cursor    string
	pages     int
	finished  time.Time
}

// outdated reports whether the scan must be repeated before the Guard admits or refuses w. A new
// scan is needed if other clients may have written records that affect that decision.
func (s *scan) outdated(points budget.WritePoints, w Write, now time.Time) bool {
	age := awake.Elapsed(s.finished, now)
	if age < time.Duration(s.pages-pagesPerWrite)*pausePerPage {
		return false
	}
	if age >= scanLifetime || !points.SameWindow(s.expected) {
		return true
	}
	worst := points.Left - owedPerPoint*max(0, s.expected.Left-points.Left)
	return worst < points.Left && !Allow(Window{points.Limit, worst}, &s.ledger, w)
}

// refresh starts or continues a scan if one is needed. The caller must hold g.turn.
func (g *Guard) refresh(ctx context.Context, points budget.WritePoints, w Write) error {
	g.mu.Lock()
	if g.next == nil && (g.last == nil || g.last.outdated(points, w, g.clock.Now())) {
		g.next = &scan{expected: points, remaining: collections}
	}
	s := g.next
	g.mu.Unlock()
	for i := 0; s != nil && len(s.remaining) > 0 && i < pagesPerWrite; i++ {
		page, cursor, err := g.repo.ListRecords(ctx, s.remaining[0], s.cursor, pageSize)
		if err != nil {
			return fmt.Errorf("count the account's guests: %w", err)
		}
		g.addPage(s, page, cursor)
	}
	return nil
}

// maxPages limits the pages of a scan, so that a PDS that returns pages endlessly cannot exhaust
// the server's memory.
const maxPages = 10_000

func (g *Guard) addPage(s *scan, page []atproto.ListedRecord, cursor string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, r := range page {
		s.ledger.Record(atproto.Key{Collection: s.remaining[0], RKey: r.RKey}, r.Value)
	}
	s.pages, s.cursor = s.pages+1, cursor
	if cursor == "" || len(page) == 0 || s.pages >= maxPages {
		s.remaining, s.cursor = s.remaining[1:], ""
	}
	if len(s.remaining) == 0 {
		s.finished, g.last, g.next = g.clock.Now(), s, nil
	}
}

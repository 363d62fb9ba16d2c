package metrics

import "time"

var (
	swapConflicts = counter("pds_swap_conflicts_total",
		"Record writes whose compare-and-swap failed because the record was changed externally.", "resource", "operation")
	recordWrites = counter("record_writes_total",
		"Record writes, excluding swap conflicts, by result: committed, unknown (no response), refused.", "resource", "operation", "result")
	transactions = counter("view_transactions_total",
		"Transactions on views, intents and fences in etcd, by result: committed, moved (a compared key had changed), failed.", "resource", "operation", "result")
	barrierWaits = histogram("barrier_wait_duration_seconds",
		"Time that a consistent read waited for the views in its workspace to catch up with their repositories, by result: ok or failed.",
		[]float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}, "result")
	catchUps = counter("barrier_catchups_total",
		"How the views of a repository reached its head for a consistent read: current (already up to date), events, "+
			"catch_up (fetched from the event source), comparison (full resync), failed.", "by")
	settled = counter("intents_settled_total",
		"Intents that were settled after their writer did not finish, by outcome: rolled_forward or dropped.", "outcome")
)

// operations lists the values of the operation label for record writes.
var operations = []string{"create", "update", "delete"}

// Kind initializes the counters of a record-backed kind to zero, so that their series exist before
// the first event.
func Kind(resource, collection string) {
	decodeErrors.WithLabelValues(collection)
	for _, op := range operations {
		swapConflicts.WithLabelValues(resource, op)
		for _, result := range []string{WriteCommitted, WriteUnknown, WriteRefused} {
			recordWrites.WithLabelValues(resource, op, result)
		}
	}
	for _, op := range []string{"look", "putView", "deleteView"} {
		for _, result := range []string{"committed", "moved", "failed"} {
			transactions.WithLabelValues(resource, op, result)
		}
	}
}

// initCounters initializes the counters with fixed label values to zero.
func initCounters() {
	for _, reason := range []string{RefusedHost, RefusedAccount, RefusedRate} {
		pdsRefusals.WithLabelValues(reason)
	}
	for _, by := range []CatchUp{CatchUpCurrent, CatchUpEvents, CatchUpAsked, CatchUpCompared, CatchUpFailed} {
		catchUps.WithLabelValues(string(by))
	}
	for _, outcome := range []string{"dropped", "rolled_forward"} {
		settled.WithLabelValues(outcome)
	}
	for _, result := range []string{"ok", "failed"} {
		barrierWaits.WithLabelValues(result)
	}
	for _, result := range []string{"published", "failed"} {
		publisherWrites.WithLabelValues(result)
	}
	for _, kind := range []string{"Commit", "Gap", "Account"} {
		ingestEvents.WithLabelValues(kind)
	}
	resyncs.WithLabelValues("other")
	for _, g := range gaps {
		resyncs.WithLabelValues(g.label)
	}
	publisherCoalesced.WithLabelValues()
	for _, why := range rejectionReasons {
		rejectedRequests.WithLabelValues(string(why))
	}
}

// SwapConflict counts a write whose compare-and-swap failed.
func SwapConflict(resource, operation string) {
	swapConflicts.WithLabelValues(resource, operation).Inc()
}

// These are the results of writing a record.
const (
	// WriteCommitted means that the PDS committed the write.
	WriteCommitted = "committed"
	// WriteUnknown means that the write was sent but no response arrived.
	WriteUnknown = "unknown"
	// WriteRefused means that nothing was written.
	WriteRefused = "refused"
)

// RecordWrite counts a record write with one of the results above.
func RecordWrite(resource, operation, result string) {
	recordWrites.WithLabelValues(resource, operation, result).Inc()
}

// Transaction counts an etcd transaction. succeeded is true if its comparisons succeeded.
func Transaction(resource, operation string, succeeded bool, err error) {
	result := "committed"
	switch {
	case err != nil:
		result = "failed"
	case !succeeded:
		result = "moved"
	}
	transactions.WithLabelValues(resource, operation, result).Inc()
}

// BarrierWait records how long a consistent read waited.
func BarrierWait(took time.Duration, err error) {
	result := "ok"
	if err != nil {
		result = "failed"
	}
	barrierWaits.WithLabelValues(result).Observe(took.Seconds())
}

// CatchUp describes how a repository's views were brought up to date with the repository's latest
// commit.
type CatchUp string

const (
	// CatchUpCurrent means that the views were already up to date.
	CatchUpCurrent CatchUp = "current"
	// CatchUpEvents means that the event source delivered the missing commits.
	CatchUpEvents CatchUp = "events"
	// CatchUpAsked means that the missing commits were requested from the event source.
	CatchUpAsked CatchUp = "catch_up"
	// CatchUpCompared means that a full resync was required.
	CatchUpCompared CatchUp = "comparison"
	// CatchUpFailed means that the views could not be brought up to date.
	CatchUpFailed CatchUp = "failed"
)

// CaughtUp counts an attempt to bring a repository's views up to date with the repository's latest
// commit.
func CaughtUp(by CatchUp) { catchUps.WithLabelValues(string(by)).Inc() }

// IntentSettled counts an intent that was resolved after its writer failed to finish it.
func IntentSettled(rolledForward bool) {
	outcome := "dropped"
	if rolledForward {
		outcome = "rolled_forward"
	}
	settled.WithLabelValues(outcome).Inc()
}

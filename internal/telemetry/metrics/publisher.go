package metrics

var (
	publisherWrites = counter("publisher_writes_total",
		"Attempts to write a status to its record, by result: published or failed (will be retried).", "result")
	publisherCoalesced = counter("publisher_coalesced_total",
		"Object changes that were coalesced with an earlier change to the same object and needed no separate write.")
)

// Published counts an attempt to write a status to its record.
func Published(ok bool) {
	result := "published"
	if !ok {
		result = "failed"
	}
	publisherWrites.WithLabelValues(result).Inc()
}

// Coalesced counts a status change that was published in the same write as an earlier change.
func Coalesced() { publisherCoalesced.WithLabelValues().Inc() }

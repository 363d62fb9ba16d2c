package metrics

import "strings"

var (
	ingestEvents = counter("ingest_events_total",
		"Events that the event sources delivered: Commit, Gap or Account.", "kind")
	resyncs = counter("ingest_resyncs_total",
		"Full resyncs of a repository, by reason: first_connect, consistent_read, missed_event, stream (it was interrupted "+
			"or could not be read), sync (the repository was replaced), unverified (a commit failed verification), poll (the "+
			"event source only polls), full (the event queue overflowed), other.", "reason")
	decodeErrors = counter("record_decode_errors_total",
		"Records read that are not valid as an object of their kind. They are neither hidden nor overwritten.", "collection")
)

// IngestEvent counts an event. kind is an event kind from package events.
func IngestEvent(kind string) { ingestEvents.WithLabelValues(kind).Inc() }

// DecodeError counts an invalid record. collection must be one of this project's collections.
func DecodeError(collection string) { decodeErrors.WithLabelValues(collection).Inc() }

// ConsistentRead is the reason to pass to Resync when a consistent read triggers the full resync.
const ConsistentRead = "consistent read"

// gaps maps a substring of the reason for a resync to a metric label. The first match applies.
var gaps = []struct{ part, label string }{
	{ConsistentRead, "consistent_read"},
	{"first connect", "first_connect"},
	{"subscribed", "first_connect"},
	{"failed to verify", "unverified"},
	{"#sync", "sync"},
	{"event queue is full", "full"},
	{"missed", "missed_event"},
	{"missing", "missed_event"},
	{"too big", "missed_event"},
	{"connect", "stream"},
	{"Cursor", "stream"},
	{"Consumer", "stream"},
	{"decode", "stream"},
	{"stream", "stream"},
	{"invalid rev", "unverified"},
	{"advanced from", "poll"},
}

// Resync counts a full resync by its reason.
func Resync(reason string) { resyncs.WithLabelValues(resyncReason(reason)).Inc() }

func resyncReason(reason string) string {
	for _, g := range gaps {
		if strings.Contains(reason, g.part) {
			return g.label
		}
	}
	return "other"
}

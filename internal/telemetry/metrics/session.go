package metrics

import (
	"slices"
	"time"
)

var sessionEnd = gauge("oauth_session_expiration_timestamp_seconds",
	"Expected end of a repository's OAuth session, in seconds since the epoch; absent if the repository uses a password.", "workspace", "atprotorepo")

// Session describes the OAuth session of an AtprotoRepo.
type Session struct {
	// Workspace and Name identify the AtprotoRepo.
	Workspace, Name string
	// End is when the session is expected to end.
	End time.Time
}

// AddSessions adds OAuth sessions to the metrics until remove is called.
func AddSessions(list func() []Session) (remove func()) { return sources.sessions.add(list) }

// sessionEnds returns the end time of each session, keyed by workspace and name. It includes at
// most MaxRepositories sessions, and prefers those that end first.
func sessionEnds() map[[2]string]time.Time {
	var all []Session
	for _, list := range sources.sessions.all() {
		all = append(all, list()...)
	}
	slices.SortFunc(all, func(a, b Session) int { return a.End.Compare(b.End) })
	ends := map[[2]string]time.Time{}
	for _, s := range all[:min(len(all), MaxRepositories)] {
		ends[[2]string{s.Workspace, s.Name}] = s.End
	}
	return ends
}

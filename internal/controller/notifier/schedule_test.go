package notifier

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/problem"
)

// timeline feeds a schedule, and delivers everything that is due.
type timeline struct {
	schedule
	now, wokeAt time.Time
	// unknown means that no subject is known to be well.
	unknown bool
}

func newTimeline() *timeline {
	return &timeline{schedule: schedule{entries: map[string]*entry{}}, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
}

// pass returns the messages of a period in which the given problems exist.
func (l *timeline) pass(d time.Duration, problems ...problem.Problem) (messages []batch) {
	for range d / checkInterval {
		l.now = l.now.Add(checkInterval)
		if b := l.next(problems, func(*problem.Problem) bool { return !l.unknown }, l.now, l.wokeAt); !b.empty() {
			l.sent(b, l.now)
			messages = append(messages, b)
		}
	}
	return messages
}

func fault(name, reason string) problem.Problem {
	return problem.Problem{Subject: problem.Subject{Object: name, Name: name}, Reason: reason, Severity: problem.Warning}
}

func TestProblemsAreReportedTogetherThenDailyAndAtTheirEnd(t *testing.T) {
	l, both := newTimeline(), []problem.Problem{fault("db", "Down"), fault("web", "Down")}
	require.Empty(t, l.pass(4*time.Minute, both...))
	require.Empty(t, l.pass(time.Hour), "a short problem has no end to report")
	require.Empty(t, l.pass(5*time.Minute, both...))
	require.Equal(t, []batch{{appeared: both}}, l.pass(23*time.Hour, both...))
	require.Equal(t, []batch{{lasting: both}, {lasting: both}}, l.pass(48*time.Hour, both...))
	require.Equal(t, []batch{{ended: both}}, l.pass(48*time.Hour))
	require.Empty(t, l.entries)
}

func TestGapsBetweenRetriesCauseNoMessages(t *testing.T) {
	l := newTimeline()
	var messages []batch
	for range 30 {
		messages = slices.Concat(messages, l.pass(time.Minute, fault("db", "Down")), l.pass(30*time.Second))
	}
	require.Len(t, messages, 1)
}

func TestSleepDoesNotCount(t *testing.T) {
	l, p := newTimeline(), fault("db", "Down")
	l.pass(time.Minute, p)
	l.now = l.now.Add(8 * time.Hour)
	l.wokeAt = l.now
	require.Empty(t, l.pass(4*time.Minute, p))
	require.Len(t, l.pass(2*time.Minute, p), 1)
}

func TestNewReasonIsNoRecovery(t *testing.T) {
	l, was, is := newTimeline(), fault("db", "Unhealthy"), fault("db", "Unreachable")
	l.pass(time.Hour, was)
	l.unknown = true
	require.Equal(t, []batch{{appeared: []problem.Problem{is}}}, l.pass(time.Hour, is))
	require.Equal(t, 1, l.count([]problem.Problem{is}, nil))
	l.unknown = false
	require.Equal(t, []batch{{ended: []problem.Problem{was, is}}}, l.pass(time.Hour))
}

func TestUnknownIsNoRecovery(t *testing.T) {
	l, p := newTimeline(), fault("db", "Down")
	l.pass(time.Hour, p)
	l.unknown = true
	require.Empty(t, l.pass(time.Hour))
	require.Equal(t, 1, l.count(nil, nil), "another message must not say that nothing needs attention")
	l.unknown = false
	require.Empty(t, l.pass(time.Minute))
	require.Equal(t, []batch{{ended: []problem.Problem{p}}}, l.pass(time.Hour))
}

func TestServiceThatIsOftenDownIsReportedOnce(t *testing.T) {
	l, p := newTimeline(), fault("db", "Down")
	cycle := func() []batch { return append(l.pass(4*time.Minute, p), l.pass(3*time.Minute)...) }
	require.Empty(t, cycle())
	require.Equal(t, []batch{{appeared: []problem.Problem{p}}}, cycle())
	for range 30 {
		require.Empty(t, cycle())
	}
	require.Equal(t, []batch{{ended: []problem.Problem{p}}}, l.pass(10*time.Minute))
}

func TestResumedProblemEndsOrIsRepeated(t *testing.T) {
	l, ended, lasting := newTimeline(), fault("db", "Down"), fault("web", "Down")
	l.resume(ended, l.now)
	l.resume(lasting, l.now)
	require.Equal(t, []batch{{ended: []problem.Problem{ended}}, {lasting: []problem.Problem{lasting}}}, l.pass(time.Hour, lasting))
}

func TestJSONSuitsSlackAndGotify(t *testing.T) {
	body, _ := encode("db: Down", FormatJSON)
	require.JSONEq(t, "{\"text\": \"```\\ndb: Down\\n```\", \"message\": \"db: Down\"}", string(body))
}

func TestDeadlineIsReportedAtOnceAndWhenItWorsens(t *testing.T) {
	l, p := newTimeline(), fault("db", "Notice")
	p.Deadline = l.now.Add(24 * time.Hour)
	require.Len(t, l.pass(10*time.Second, p), 1)
	p.Severity = problem.Critical
	require.Len(t, l.pass(10*time.Second, p), 1)
	p.Deadline = p.Deadline.Add(-time.Minute)
	require.Empty(t, l.pass(time.Hour, p))
	p.Deadline = l.now.Add(time.Hour)
	require.Len(t, l.pass(3*time.Hour, p), 1)
}

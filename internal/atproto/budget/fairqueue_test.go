package budget

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// queue wraps a fairQueue and gives each request a name for use in assertions. The name is the
// request's account, followed by an apostrophe if the request has the class prerequisite.
type queue struct {
	fairQueue
	names map[*waiter]string
}

func newQueue() *queue { return &queue{names: map[*waiter]string{}} }

func (q *queue) add(name string, l queueClass) *waiter {
	w := q.fairQueue.add(name, l, time.Time{})
	q.names[w] = name
	if l == prerequisite {
		q.names[w] += "'"
	}
	return w
}

func (q *queue) addAll(name string, l queueClass, n int) {
	for range n {
		q.add(name, l)
	}
}

func (q *queue) take() string {
	w := q.pop()
	defer delete(q.names, w)
	return q.names[w]
}

func TestFlowsAreServedRoundRobin(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		do   func(*queue)
		want string
	}{
		"one account": {func(q *queue) { q.addAll("a", bulk, 3) }, "a a a"},
		"two accounts": {func(q *queue) {
			q.addAll("a", bulk, 2)
			q.addAll("b", bulk, 2)
		}, "a b a b"},
		"a new flow is served next": {func(q *queue) {
			q.addAll("a", bulk, 5)
			q.take()
			q.add("b", bulk)
		}, "b a a a a"},
		"a flow that joins during a round waits for its end": {func(q *queue) {
			q.addAll("a", bulk, 3)
			q.addAll("b", bulk, 3)
			q.addAll("c", bulk, 3)
			q.take()
			q.addAll("d", bulk, 2)
		}, "b c d a b c d a b c"},
		"leaving and rejoining gives no advantage": {func(q *queue) {
			q.add("a", bulk)
			q.addAll("b", bulk, 3)
			q.addAll("c", bulk, 3)
			q.take()
			q.add("a", bulk)
		}, "b c a b c b c"},
		"the two classes of a flow alternate": {func(q *queue) {
			q.addAll("a", bulk, 4)
			q.addAll("a", prerequisite, 2)
			q.addAll("b", bulk, 2)
		}, "a b a' b a a' a a"},
		"a removed request leaves its turn to the flow's next request": {func(q *queue) {
			q.add("a", bulk)
			w := q.add("b", bulk)
			q.add("b", bulk)
			q.add("c", bulk)
			q.remove(w)
		}, "a b c"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := newQueue()
			tc.do(q)
			var got []string
			for q.waiting > 0 {
				got = append(got, q.take())
			}
			if got := strings.Join(got, " "); got != tc.want {
				t.Errorf("the requests were served in the order\n%s, want\n%s", got, tc.want)
			}
			if q.flows != nil || q.now != 0 {
				t.Errorf("the empty queue still has state: %+v", q.fairQueue)
			}
		})
	}
}

// TestTurnsAreFair randomly adds and removes requests, and checks these invariants:
//
//   - Two busy flows get the same number of turns, give or take one.
//   - Each request is served at the position that aheadOf predicts.
//   - The queue forgets an idle flow after at most one round of turns.
func TestTurnsAreFair(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		q := newQueue()
		q.addAll("x", bulk, 100)
		q.addAll("y", bulk, 100)
		had := map[string]int{}
		for range rapid.IntRange(1, 100).Draw(t, "steps") {
			name := rapid.StringMatching("[a-h]").Draw(t, "account")
			l := queueClass(rapid.IntRange(0, 1).Draw(t, "line"))
			switch rapid.IntRange(0, 3).Draw(t, "do") {
			case 0, 1:
				ahead := q.ahead(name, l)
				if w := q.add(name, l); q.aheadOf(w) != ahead {
					t.Fatalf("ahead predicted %d earlier requests, but aheadOf returns %d", ahead, q.aheadOf(w))
				}
			case 2:
				if f := q.flows[name]; f != nil && len(f.lines[l]) > 0 {
					w := f.lines[l][0]
					q.remove(w)
					delete(q.names, w)
				}
			default:
				had[q.take()]++
			}
			if d := had["x"] - had["y"]; d < -1 || d > 1 {
				t.Fatalf("two busy flows differ by %d turns, want at most 1", d)
			}
			for name, f := range q.flows {
				if f.waiting() == 0 && f.due > q.now+turn {
					t.Fatalf("the idle flow %s is due more than one round from now", name)
				}
			}
		}
		predicted := map[int]*waiter{}
		for w := range q.names {
			predicted[q.aheadOf(w)] = w
		}
		for i := range q.waiting {
			if w := q.pop(); predicted[i] != w {
				t.Fatalf("turn %d was predicted for %s, but went to %s", i, q.names[predicted[i]], q.names[w])
			}
		}
		if len(q.flows) > 0 {
			t.Fatalf("the empty queue still has state: %+v", q.fairQueue)
		}
	})
}

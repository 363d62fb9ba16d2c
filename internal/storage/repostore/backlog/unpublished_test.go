package backlog

import (
	"fmt"
	"testing"
	"time"
)

// TestUnpublishedIsTold: objects wait from their first change until they are
// published, and only where this replica publishes.
func TestUnpublishedIsTold(t *testing.T) {
	t.Parallel()
	var u Unpublished[string]
	now := time.Unix(1000, 0)
	told := func(at time.Time) string {
		publishing, waiting, oldest := u.Observe(at)
		return fmt.Sprint(publishing, waiting, oldest)
	}
	i := "o"
	u.Add(i, now)
	if got := told(now); got != "false 0 0s" {
		t.Errorf("on a replica that doesn't publish: %s", got)
	}
	end := u.Begin()
	u.Add(i, now)
	u.Add(i, now.Add(time.Second))
	u.Add("p", now.Add(time.Second))
	if got := told(now.Add(2 * time.Second)); got != "true 2 2s" {
		t.Errorf("with two: %s", got)
	}
	since := u.Take(i)
	if got := told(now.Add(2 * time.Second)); got != "true 1 1s" {
		t.Errorf("with one that is looked at: %s", got)
	}
	u.Add(i, now.Add(2*time.Second)) // while it is looked at
	u.Requeue(i, since)
	if got := told(now.Add(3 * time.Second)); got != "true 2 3s" {
		t.Errorf("with one that is tried again: %s", got)
	}
	end()
	u.Requeue(i, since)
	if got := told(now); got != "false 0 0s" {
		t.Errorf("after the term: %s", got)
	}
}

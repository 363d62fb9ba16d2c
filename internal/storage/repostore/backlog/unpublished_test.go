package backlog

import (
	"fmt"
	"testing"
	"time"
)

// An object counts as waiting from its first change until it is published. Objects are counted only
// while this replica is the publisher.
func TestUnpublished(t *testing.T) {
	t.Parallel()
	var u Unpublished[string]
	now := time.Unix(1000, 0)
	observe := func(at time.Time) string {
		publishing, waiting, oldest := u.Observe(at)
		return fmt.Sprint(publishing, waiting, oldest)
	}
	i := "o"
	u.Add(i, now)
	if got := observe(now); got != "false 0 0s" {
		t.Errorf("before Begin: got %s, want false 0 0s", got)
	}
	end := u.Begin()
	u.Add(i, now)
	u.Add(i, now.Add(time.Second))
	u.Add("p", now.Add(time.Second))
	if got := observe(now.Add(2 * time.Second)); got != "true 2 2s" {
		t.Errorf("with two objects: got %s, want true 2 2s", got)
	}
	since := u.Take(i)
	if got := observe(now.Add(2 * time.Second)); got != "true 1 1s" {
		t.Errorf("after Take: got %s, want true 1 1s", got)
	}
	u.Add(i, now.Add(2*time.Second)) // The object changes while the publisher is reading it.
	u.Requeue(i, since)
	if got := observe(now.Add(3 * time.Second)); got != "true 2 3s" {
		t.Errorf("after Requeue: got %s, want true 2 3s", got)
	}
	end()
	u.Requeue(i, since)
	if got := observe(now); got != "false 0 0s" {
		t.Errorf("after the publisher stopped: got %s, want false 0 0s", got)
	}
}

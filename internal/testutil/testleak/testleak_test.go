package testleak

import (
	"strings"
	"testing"
	"time"
)

// Find reports a goroutine that keeps running, but not one that is slow to stop.
func TestFind(t *testing.T) {
	end := make(chan struct{})
	go func() { <-end }()
	if err := find(time.Now()); err == nil || !strings.Contains(err.Error(), "TestFind") {
		t.Errorf("with a running goroutine: got %v, want an error that lists it", err)
	}
	time.AfterFunc(time.Second, func() { close(end) }) // goleak itself waits for only half a second
	if err := Find(); err != nil {
		t.Errorf("after the goroutine has stopped: got %v, want nil", err)
	}
}

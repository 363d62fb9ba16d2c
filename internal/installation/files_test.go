package installation

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	clock "k8s.io/utils/clock/testing"
)

func TestLockExcludes(t *testing.T) {
	dir := t.TempDir()
	l, err := AcquireLock(dir)
	if err != nil {
		t.Fatal(err)
	}
	_, err = AcquireLock(dir)
	if !errors.Is(err, ErrLocked) {
		t.Fatalf("second lock: got %v, want ErrLocked", err)
	}
	for _, want := range []string{dir, "--data-dir"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q lacks %q", err, want)
		}
	}
	if err := l.Release(); err != nil {
		t.Fatal(err)
	}
	l, err = AcquireLock(dir)
	if err != nil {
		t.Fatalf("after the release: %v", err)
	}
	if err := l.Release(); err != nil {
		t.Error(err)
	}
}

func TestStepsPrintNameTimeAndResult(t *testing.T) {
	clk := clock.NewFakePassiveClock(time.Now())
	var out bytes.Buffer
	s := NewSteps(&out, clk)
	if err := s.Do(t.Context(), "etcd", func(context.Context) (string, error) {
		clk.SetTime(clk.Now().Add(1500 * time.Millisecond))
		return "at a socket", nil
	}); err != nil {
		t.Fatal(err)
	}
	s.Done("")
	for _, want := range []string{"etcd", "1500 ms", "at a socket", "ready"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q lacks %q", out.String(), want)
		}
	}
	boom := errors.New("boom")
	err := s.Do(t.Context(), "PDS", func(context.Context) (string, error) { return "", boom })
	if !errors.Is(err, boom) || !strings.Contains(err.Error(), "PDS") {
		t.Errorf("error = %v, want the step's error with the step's name", err)
	}
}

package logfile

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
)

// If a log grows too long, its middle is dropped. The log keeps its beginning, its end and a count
// of the dropped bytes, even after it is reopened.
func TestBounded(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var all bytes.Buffer
	l, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 40_000 {
		line := fmt.Sprintf("line %d of a log that is far too long\n", i)
		all.WriteString(line)
		if _, err := l.Write([]byte(line)); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		got := read(t, l)
		first, last, cut := strings.Cut(got, "\n[")
		var missing int
		if _, err := fmt.Sscanf(last, "%d bytes of the log are omitted]", &missing); err != nil || !cut {
			t.Fatalf("the log has no note about omitted bytes: %v", err)
		}
		_, last, _ = strings.Cut(last, "]\n")
		if len(first)+missing+len(last) != all.Len() || !strings.HasPrefix(all.String(), first) || !strings.HasSuffix(all.String(), last) {
			t.Errorf("got %d leading, %d omitted and %d trailing bytes, want them to match the %d bytes written", len(first), missing, len(last), all.Len())
		}
		if len(first) < segmentSize || len(last) < (lastKept-1)*segmentSize || len(got) > (2+lastKept)*segmentSize {
			t.Errorf("kept %d leading and %d trailing bytes, want the first segment and the last lastKept segments", len(first), len(last))
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		if l, err = Open(dir); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := io.WriteString(l, "more\n"); err != nil || !strings.HasSuffix(read(t, l), "\nmore\n") {
		t.Errorf("the reopened log does not end with the appended line (error %v)", err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, l *Log) string {
	t.Helper()
	var b strings.Builder
	if err := l.Copy(t.Context(), &b, nil); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// Copy streams the log while the test writes to it. The test then closes the stop channel. Copy
// must deliver all earlier writes exactly once.
func TestFollow(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		l, err := Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		stop, received := make(chan struct{}), make(chan string)
		go func() {
			var b strings.Builder
			if err := l.Copy(t.Context(), &b, stop); err != nil {
				t.Error(err)
			}
			received <- b.String()
		}()
		for _, word := range []string{"one ", "two ", "three"} {
			if _, err := io.WriteString(l, word); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		close(stop)
		if got := <-received; got != "one two three" {
			t.Errorf("the follower received %q, want all three writes", got)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	})
}

package printable

import (
	"slices"
	"strings"
	"testing"
)

func TestWriterDoesNotDependOnChunking(t *testing.T) {
	const in = "größe ├─\t\x1b[2J\u009b\u202e\x9b\rx\r\n\xe2\x94"
	const want = "größe ├─\t" + `\u001b[2J\u009b\u202e` + "\ufffd" + `\u000dx` + "\r\n\ufffd\ufffd"
	for size := 1; size <= len(in); size++ {
		var out strings.Builder
		w := &Writer{To: &out}
		for chunk := range slices.Chunk([]byte(in), size) {
			if n, err := w.Write(chunk); err != nil || n != len(chunk) {
				t.Fatal(n, err)
			}
		}
		if err := w.Flush(); err != nil || out.String() != want {
			t.Errorf("chunks of %d: got %q, %v; want %q", size, out.String(), err, want)
		}
	}
}

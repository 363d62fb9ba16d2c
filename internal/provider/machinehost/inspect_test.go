package machinehost

import (
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/util/printable"
)

func TestExcerptIsOneShortLineOfText(t *testing.T) {
	for output, want := range map[string]string{
		"\x1bc\x1b[?7l\x1b[2J\x1b[0mSeaBIOS\r\n\r\nNo  bootable device.\r\n": "SeaBIOS | No bootable device.",
		"\x1b]0;title\x07 \"a\\b\" \u202e\xff\x00\x1b":                       "0;title 'a b'",
		strings.Repeat("x", 5000) + "\npanic":                                "..." + strings.Repeat("x", maxExcerpt-8) + " | panic",
		"no disk\nKernel panic - not syncing: a\nCall Trace:\n":              "no disk | Kernel panic - not syncing: a",
		"\r\n": "",
	} {
		if got := excerpt([]byte(output)); got != want || printable.Quote(got) != got {
			t.Errorf("%.80q: got %q, want %q", output, got, want)
		}
	}
}

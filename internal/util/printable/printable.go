// Package printable makes untrusted text safe to show in a status message or on a terminal.
package printable

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Quote returns ordinary text unchanged. It returns a quoted Go string if s contains quotes,
// backslashes or anything that is not printable.
func Quote(s string) string {
	if quoted := strconv.Quote(s); quoted[1:len(quoted)-1] != s {
		return quoted
	}
	return s
}

// ShellQuote returns s as one word of a shell command.
func ShellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// Line escapes every character that can move the cursor, start a new line or reorder text.
// Applying it twice changes nothing.
func Line(s string) string { return escape(s, false) }

// escape uses JSON's escape syntax, so that an escaped JSON document still decodes to the same
// value.
func escape(s string, multiline bool) string {
	var b strings.Builder
	for i, r := range s {
		layout := multiline && (r == '\n' || r == '\t' || strings.HasPrefix(s[i:], "\r\n"))
		if !layout && unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r) // an invalid byte becomes U+FFFD
		}
	}
	return b.String()
}

// Writer escapes text as Line does, but keeps line breaks and tabs. Call Flush after the last
// write. It is not safe for concurrent use.
type Writer struct {
	// To receives the escaped text.
	To io.Writer
	// The pending field holds an incomplete character or CRLF from the end of the last write. The
	// next write may complete it.
	pending string
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	text := w.pending + string(p)
	end := len(strings.TrimSuffix(text, "\r"))
	for i := max(len(text)-utf8.UTFMax+1, 0); i < end; i++ {
		if !utf8.FullRuneInString(text[i:]) {
			end = i
		}
	}
	w.pending = text[end:]
	if _, err := io.WriteString(w.To, escape(text[:end], true)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Flush writes any incomplete character that is left.
func (w *Writer) Flush() error {
	if w.pending == "" {
		return nil
	}
	_, err := io.WriteString(w.To, Line(w.pending))
	w.pending = ""
	return err
}

package printable

import (
	"errors"
	"io/fs"
	"strings"
)

// These are the limits of Value and Message, in bytes.
const maxValue, maxMessage = 80, 1000

// Prefix returns the valid UTF-8 in the first limit bytes of s. Use it for a field with a fixed limit.
func Prefix(s string, limit int) string {
	end := min(len(s), max(limit, 0))
	return strings.ToValidUTF8(s[:end], "")
}

// Truncate returns s if it has at most limit bytes. Otherwise it cuts s at a character boundary
// and appends an ellipsis.
func Truncate(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return Prefix(s, limit) + "…"
}

// Excerpt escapes s as Line does, and then truncates it.
func Excerpt(s string, limit int) string { return Truncate(Line(s), limit) }

// Value truncates a value that an error message quotes. The quotation must escape it.
func Value(s string) string { return Truncate(s, maxValue) }

// Message returns the excerpt of s that fits into a condition or a line of a report.
func Message(s string) string { return Excerpt(s, maxMessage) }

// WithoutPassword removes any credentials from a URL so that the URL can be printed. It also
// accepts a malformed URL.
func WithoutPassword(value string) string {
	if at := strings.LastIndex(value, "@"); at >= 0 {
		return "…" + value[at:]
	}
	return value
}

// WithoutPath returns the cause of a file error, for a message that already names the file.
func WithoutPath(err error) error {
	var failed *fs.PathError
	if errors.As(err, &failed) {
		return failed.Err
	}
	return err
}

package console

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// maxText limits each text on the page, in bytes.
const maxText = 2000

// text turns untrusted text into one bounded line. Every text that the page displays passes through it.
func text(s string) string {
	return printable.Excerpt(strings.ReplaceAll(s, "\n", " "), maxText)
}

// add appends a row with untrusted cells.
func (t *Table) add(key string, actions []Action, cells ...string) {
	row := Row{Key: key, Actions: actions}
	for _, cell := range cells {
		row.Cells = append(row.Cells, text(cell))
	}
	t.Rows = append(t.Rows, row)
}

// safeWord matches an argument that has no special meaning for a shell, and that is not a flag.
var safeWord = regexp.MustCompile(`^[A-Za-z0-9/][A-Za-z0-9._:/-]{0,511}$`)

// wordOr returns a value if it is a safe word, and a placeholder otherwise.
func wordOr(value, placeholder string) string {
	if safeWord.MatchString(value) {
		return value
	}
	return placeholder
}

// command returns a command of the plugin for the user to copy. The format must be a constant. If
// one of the names is not a safe word, the result is empty.
func (o *Options) command(format string, names ...string) string {
	args := make([]any, len(names))
	for i, name := range names {
		if !safeWord.MatchString(name) {
			return ""
		}
		args[i] = name
	}
	return o.Program + " " + fmt.Sprintf(format, args...) + o.Flags
}

func sizeText(cpu, memory, storage *resource.Quantity) string {
	var parts []string
	for i, q := range []*resource.Quantity{cpu, memory, storage} {
		if q != nil {
			parts = append(parts, q.String()+[]string{" CPU", " memory", " disk"}[i])
		}
	}
	return strings.Join(parts, ", ")
}

// timeText formats a time in the local zone. Unlike an age, the text does not become outdated.
func timeText(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format("2006-01-02 15:04:05 MST")
}

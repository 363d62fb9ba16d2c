package kubectlinfra

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/duration"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

// gap is the number of spaces between columns, as in kubectl.
const gap = 3

const none = "<none>"

const unknownCell = "<unknown>"

// table writes rows in aligned columns. A row may have fewer cells than the others, and no line
// ends in spaces.
func table(w io.Writer, rows [][]string) error {
	var widths []int
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], utf8.RuneCountInString(printable.Line(cell)))
		}
	}
	for _, row := range rows {
		var line strings.Builder
		for i, cell := range row {
			cell = printable.Line(cell)
			line.WriteString(cell)
			line.WriteString(strings.Repeat(" ", widths[i]+gap-utf8.RuneCountInString(cell)))
		}
		if _, err := fmt.Fprintln(w, strings.TrimRight(line.String(), " ")); err != nil {
			return err
		}
	}
	return nil
}

// quote quotes text from another account's record if it contains special characters.
func quote(s string) string { return printable.Quote(s) }

func agoCell(now, at time.Time) string {
	if at.IsZero() {
		return unknownCell
	}
	return duration.HumanDuration(max(now.Sub(at), 0)) + " ago"
}

func sizeCell(cpu, memory, storage *resource.Quantity) string {
	var parts []string
	if cpu != nil {
		parts = append(parts, "cpu="+cpu.String())
	}
	if memory != nil {
		parts = append(parts, "memory="+units.FormatSize(memory.Value()))
	}
	if storage != nil {
		parts = append(parts, "storage="+units.FormatSize(storage.Value()))
	}
	return cmp.Or(strings.Join(parts, ","), "default")
}

func keptUntilCell(now, until time.Time) string {
	return fmt.Sprintf("%s (%s left)", until.UTC().Format(time.RFC3339), duration.HumanDuration(max(until.Sub(now), 0)))
}

package kubectlinfra

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// gap is the number of spaces between columns, as in kubectl.
const gap = 3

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

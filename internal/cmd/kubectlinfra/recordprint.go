package kubectlinfra

import (
	"fmt"
	"io"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// maxValueWidth is the maximum number of characters shown for a value. The output of -o json is not
// truncated.
const maxValueWidth = 64

// print writes the record's location, the comparison and any notes.
func (p *pair) print(out io.Writer, rows []row) error {
	status := p.Status.Record
	head := [][]string{{"URI:", status.URI}, {"PDS:", p.pds}, {"CID:", p.record.CID}, {"Direction:", string(status.Direction)}}
	if p.record.CID != status.CID {
		head[2][1] += ", the object reflects " + status.CID
	}
	if err := table(out, head); err != nil {
		return err
	}
	if _, err := fmt.Fprintln(out); err != nil {
		return err
	}
	lines := [][]string{{same + " FIELD", "RECORD", "OBJECT"}}
	var more bool
	for _, r := range rows {
		more = more || r.mark == undefined
		lines = append(lines, []string{r.mark + " " + r.path, fitColumn(r.record), fitColumn(r.object)})
	}
	if err := table(out, lines); err != nil {
		return err
	}
	return p.printNotes(out, more)
}

func (p *pair) printNotes(out io.Writer, more bool) error {
	var notes []string
	if more {
		notes = append(notes, "+ marks a field that the kind does not define. It is preserved in the record.")
	}
	if c := meta.FindStatusCondition(p.Status.Conditions, v1alpha1.ConditionRecordValid); c != nil && c.Status == metav1.ConditionFalse {
		notes = append(notes, v1alpha1.ConditionRecordValid+" is False: "+printable.Line(c.Message))
	}
	for i, n := range notes {
		if i == 0 {
			n = "\n" + n
		}
		if _, err := fmt.Fprintln(out, n); err != nil {
			return err
		}
	}
	return nil
}

// fitColumn limits the number of characters, and not that of bytes.
func fitColumn(s string) string {
	if r := []rune(s); len(r) > maxValueWidth {
		return string(r[:maxValueWidth-1]) + "…"
	}
	return s
}

package repostore

import (
	"strings"
	"testing"

	"k8s.io/apiserver/pkg/warning"
)

// An object may start following a record that has a different declaration. The client then gets a
// warning that the record's declaration was used. This applies when the client creates an object,
// and when it binds a private object.
func TestFollowingWarns(t *testing.T) {
	for text, warned := range map[string]bool{"theirs": true, "ignored": false} {
		r := newReplicaWithObject(t)
		if _, err := r.update(r.ctx(), "o", "", func(w *widget) error { w.Spec.Text = "ignored"; return unbind(w) }); err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{"first", "second"} {
			r.repo.editExternally(recordKey(key), widgetRecord(text))
		}
		r.mount(AccessReadWrite, func(m *MountedRepo) { m.Default = false })
		for what, f := range map[string]func(*warnings) error{
			"create": func(w *warnings) error {
				_, err := r.create(warning.WithWarningRecorder(r.ctx(), w), following("new", testRepo, recordURIOf("first")))
				return err
			},
			"bind": func(w *warnings) error {
				_, err := r.update(warning.WithWarningRecorder(r.ctx(), w), "o", "", func(w *widget) error {
					w.Spec.Record = widgetBinding{Repo: testRepo, URI: recordURIOf("second")}
					return nil
				})
				return err
			},
		} {
			var heard warnings
			if err := f(&heard); err != nil {
				t.Fatalf("%s: %v", what, err)
			}
			if got := strings.Contains(strings.Join(heard.all, ""), "record's declaration replaced"); got != warned {
				t.Errorf("%s of %q: warnings %q, want a warning only if the declarations differ", what, text, heard.all)
			}
		}
	}
}

package userdata

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The message helper builds a multipart MIME message. The arguments alternate between a part's type
// and its content.
func message(parts ...string) string {
	var b strings.Builder
	b.WriteString("Content-Type: multipart/mixed; boundary=\"==42==\"\nMIME-Version: 1.0\n\n")
	for i := 0; i < len(parts); i += 2 {
		b.WriteString("--==42==\nMIME-Version: 1.0\nContent-Type: " + parts[i] + "\n\n" + parts[i+1] + "\n")
	}
	return b.String() + "--==42==--\n"
}

// The parts of a message are combined into one plan. Scripts are sorted by name, as in cloud-init.
// If several #cloud-config parts set the same key, the last part wins.
func TestMessage(t *testing.T) {
	t.Parallel()
	text := message(
		`text/cloud-config; charset="us-ascii"`, "#cloud-config\nhostname: a\nruncmd: [one]\n",
		"text/x-shellscript\nContent-Disposition: attachment; filename=\"../zz setup.sh\"", "#!/bin/sh\nlast",
		"text/x-shellscript\nContent-Transfer-Encoding: base64", encoded("#!/bin/sh\r\nfirst"),
		"application/gzip\nContent-Transfer-Encoding: base64", encoded(gzipped("#cloud-config\nruncmd: [two]\ntimezone: UTC\n")),
		"text/plain\nContent-Transfer-Encoding: quoted-printable", "#!/bin/sh\nsecond=3D1",
	)
	want := &Plan{Hostname: "a", Timezone: "UTC", Scripts: []Script{
		{Name: "part-003", Content: []byte("#!/bin/sh\nfirst")},
		{Name: "part-005", Content: []byte("#!/bin/sh\nsecond=1")},
		{Name: "runcmd", Commands: []Command{{2, "two"}}},
		{Name: "zz_setup.sh", Content: []byte("#!/bin/sh\nlast")},
	}}
	for name, text := range map[string]string{
		"unchanged": text, "Windows": strings.ReplaceAll(text, "\n", "\r\n"), "gzip": gzipped(text), "from a mailbox": "From nobody Thu Jan  1 00:00:00 1970\n" + text,
	} {
		t.Run(name, func(t *testing.T) {
			plan, err := Parse([]byte(text))
			if diff := cmp.Diff(want, plan); diff != "" || err != nil {
				t.Errorf("%v\n%s", err, diff)
			}
		})
	}
}

// If the merge rules request it, the lists of all parts are concatenated.
func TestMerge(t *testing.T) {
	t.Parallel()
	const how = "list(append)+dict(recurse_array)+str()"
	for _, second := range []string{
		message("text/cloud-config", "#cloud-config\nruncmd: [one]", "text/cloud-config\nX-Merge-Type: "+how, "#cloud-config\nruncmd: [two]"),
		message("text/cloud-config", "#cloud-config\nruncmd: [one]", "text/cloud-config", "#cloud-config\nmerge_how: "+how+"\nruncmd: [two]"),
		message("text/cloud-config", "#cloud-config\nruncmd: [one]", "text/cloud-config",
			"#cloud-config\nmerge_how: [{name: list, settings: [append]}, {name: dict, settings: [no_replace, recurse_list]}]\nruncmd: [two]"),
	} {
		plan, err := Parse([]byte(second))
		if err != nil || len(plan.Scripts) != 1 || len(plan.Scripts[0].Commands) != 2 {
			t.Errorf("plan = %+v, %v, want one script with two commands", plan, err)
		}
	}
}

package userdata

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestCheck(t *testing.T) {
	t.Parallel()
	const header = "#cloud-config\n"
	for name, c := range map[string]struct {
		text string
		// The "want" field lists the warnings that apply to every guest. The "wantWithout" field
		// lists the additional warnings for guests without cloud-init.
		want, wantWithout []string
	}{
		"supported": {text: everyday},
		"script":    {text: "#!/bin/sh\nswap"},
		"empty":     {},
		"too large": {text: gzipped(header + "x: " + strings.Repeat("x", 2*maxInspected))},
		"misspelt": {text: header + "runcmds: []\nwrite-files: []\nusers: [{name: a, ssh_authorised_keys: []}]\npower_state: {mode: halt, dealy: 1}\nzzz: 1", want: []string{
			`unknown cloud-config key "runcmds" is ignored: did you mean "runcmd"?`,
			`unknown cloud-config key "write-files" is ignored: did you mean "write_files"?`,
			`unknown cloud-config key "users[0].ssh_authorised_keys" is ignored: did you mean "ssh_authorized_keys"?`,
			`unknown cloud-config key "zzz" is ignored`,
			`unknown cloud-config key "power_state.dealy" is ignored: did you mean "delay"?`,
		}},
		"for cloud-init": {text: header + "swap: {}\nusers: [{name: a, ssh-import-id: [a]}]\npackages: [{snap: [a]}]", wantWithout: []string{
			"a guest without cloud-init ignores swap, users[0].ssh_import_id, packages[0]: use a virtual machine with a cloud image, or runcmd",
		}},
		"template": {text: "## template: jinja\n" + header, wantWithout: []string{
			"a guest without cloud-init will reject it: ## template is not supported: render the template before you send it",
		}},
		"no header":    {text: "runcmd: [s3cret]", want: []string{"the guest will reject it: it begins with neither #! nor #cloud-config"}},
		"missing zero": {text: header + "write_files: [{path: /x, permissions: 644}]", want: []string{"write_files[0].permissions: cloud-init reads 644 as a decimal number: write '0644'"}},
	} {
		if diff := cmp.Diff(c.want, new(Inspector).Check([]byte(c.text), true)); diff != "" {
			t.Errorf("%s, with cloud-init: %s", name, diff)
		}
		if diff := cmp.Diff(append(c.want, c.wantWithout...), new(Inspector).Check([]byte(c.text), false)); diff != "" {
			t.Errorf("%s, without cloud-init: %s", name, diff)
		}
	}
}

// ParseForCloudInit leaves the commands and scripts to the agent, and passes the decoded
// cloud-config to cloud-init.
func TestParseForCloudInit(t *testing.T) {
	t.Parallel()
	const script = "#!/bin/sh\necho é"
	plan, err := ParseForCloudInit([]byte(message("text/cloud-config", "#cloud-config\nruncmd: [a]", "text/x-shellscript", script)))
	if err != nil || plan.CloudInit != nil || len(plan.Scripts) != 2 {
		t.Errorf("only commands: got %+v, %v, want two scripts and nothing for cloud-init", plan, err)
	}

	plan, err = ParseForCloudInit([]byte(message("text/plain", gzippedBase64("#cloud-config\r\ntimezone: é\r\nruncmd: [a]"), "text/x-shellscript", script)))
	if err != nil || plan.CloudInit == nil || plan.CloudInit.Opaque || len(plan.Scripts) != 2 || plan.Timezone != "" {
		t.Fatalf("cloud-config: got %+v, %v, want two scripts and the time zone left to cloud-init", plan, err)
	}
	delegated, err := Parse(plan.CloudInit.UserData)
	if diff := cmp.Diff(&Plan{Timezone: "é", Scripts: []Script{{Name: "runcmd", Commands: []Command{{3, "a"}}}}}, delegated); diff != "" || err != nil {
		t.Errorf("%v\n%s", err, diff)
	}

	plan, err = ParseForCloudInit([]byte(message("text/cloud-boothook", "#cloud-boothook\ntrue", "text/x-shellscript", script)))
	if err != nil || plan.CloudInit == nil || !plan.CloudInit.Opaque || len(plan.Scripts) != 0 {
		t.Errorf("boothook: got %+v, %v, want an opaque plan without scripts", plan, err)
	}
}

func gzippedBase64(s string) string { return encoded(gzipped(s)) }

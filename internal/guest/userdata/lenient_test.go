package userdata

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The summary helper lists what a plan runs and what it reports.
func summary(plan *Plan) string {
	var all []string
	if plan.CloudInit != nil {
		all = append(all, "cloud-init")
	}
	for _, script := range append([]Script{{Commands: plan.BootCommands}}, plan.Scripts...) {
		all = append(all, strings.TrimSpace(strings.TrimPrefix(string(script.Content), "#!/bin/sh")))
		for _, command := range script.Commands {
			all = append(all, command.Text)
		}
	}
	for _, problem := range plan.Invalid {
		all = append(all, "FAILS "+problem)
	}
	for _, what := range plan.Unsupported {
		all = append(all, "IGNORES "+what)
	}
	return strings.Join(strings.Fields(strings.Join(all, " ")), " ")
}

func TestAGuestWithCloudInitRunsWhatCloudInitWould(t *testing.T) {
	t.Parallel()
	const header, script = "#cloud-config\n", "#!/bin/sh\nscript"
	for text, want := range map[string]string{
		header + "runcmd: [a]\nruncmd: [b]":                             "b IGNORES the key in line 2 that line 3 repeats",
		header + "users: [{name: a, name: b}]\nruncmd: [a]":             "cloud-init a IGNORES the key in line 2 that line 2 repeats",
		header + "users: {alice: {shell: /bin/sh}}\nruncmd: [a]":        "cloud-init a",
		header + "bootcmd: [a]\nruncmd: s3cret":                         "a FAILS runcmd, line 3: expected a list",
		header + "power_state: {mode: s3cret}\nruncmd: [a]":             "a FAILS power_state, line 2: mode must be poweroff, halt or reboot",
		header + "power_state:\nruncmd: [a]":                            "a",
		header + "%YAML 1.2\n---\nruncmd: [a]":                          "a",
		header + "runcmd: [[find, -exec, rm, {}, +]]":                   "'find' '-exec' 'rm' '{}' '+'",
		header + "runcmd: [[echo, [1, {2: 3}]]]":                        "'echo' '[1, {2: 3}]'",
		header + "bootcmd: [cp a /var/lib/cloud/scripts/per-once]":      "cloud-init cp a /var/lib/cloud/scripts/per-once",
		message("text/x-unheard-of", "s3cret", "text/plain", script):    "script IGNORES the part part-001 with its unknown type",
		message("text/plain", "s3cret", "text/plain", script):           "script IGNORES the part part-001 with its unknown type",
		message("text/plain", header+"- s3cret", "text/plain", script):  "script FAILS part-001: line 2: expected a mapping",
		message("text/x-shellscript", header+"runcmd: [a]"):             "a",
		message("text/plain\nContent-Transfer-Encoding: none", script):  "script",
		message("text", script):                                         "script",
		strings.TrimSuffix(message("text/plain", script), "--\n"):       "script",
		"Content-Type: multipart/mixed; boundary=x\n\n--x\n\n" + script: "script",
	} {
		plan, err := ParseForCloudInit([]byte(text))
		if err != nil {
			t.Errorf("%q: %v", text, err)
		} else if got := summary(plan); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestAGuestWithCloudInitRejectsUserDataWithNothingToRun(t *testing.T) {
	t.Parallel()
	bomb := "#cloud-config\nx: [" + strings.Repeat("a,", maxNodes) + "]"
	for _, text := range []string{
		"#cloud-config\nruncmd: a", "a", message("text/x-unheard-of", "a"), message("text/plain", bomb, "text/plain", "#!/bin/sh"),
	} {
		_, err := ParseForCloudInit([]byte(text))
		require.ErrorIs(t, err, ErrUnusable, "%.100q", text)
	}
}

func TestCheckReportsWhatCloudInitLeavesOut(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{
		"the guest will fail to apply a part of it: bootcmd, line 2: expected a list",
		"the guest ignores the key in line 3 that line 4 repeats",
	}, new(Inspector).Check([]byte("#cloud-config\nbootcmd: a\nruncmd: [a]\nruncmd: [b]"), true))
}

func TestUsersByName(t *testing.T) {
	t.Parallel()
	plan, err := Parse([]byte("#cloud-config\nusers: {default: true, alice: {shell: /bin/bash}, bob: yes, carol: false}"))
	require.NoError(t, err)
	require.Equal(t, []User{{Name: "alice", Shell: "/bin/bash"}, {Name: "bob"}}, plan.Users)
}

func TestOnlyPlainFilesBypassCloudInit(t *testing.T) {
	t.Parallel()
	for config, want := range map[string]bool{
		"write_files: [{path: /a, content: b}]\nruncmd: [c]":       true,
		"write_files: [{path: /a}]\ntimezone: UTC":                 false,
		"write_files: [{path: /a, owner: app}]":                    false,
		"write_files: [{path: /a, permissions: 644}]":              false,
		"write_files: [{path: /a, source: {uri: /b}}]":             false,
		"write_files: [{path: /a}, {content: b}]":                  false,
		"write_files: [{path: /var/lib/cloud/scripts/per-once/a}]": false,
	} {
		plan, err := ParseForCloudInit([]byte("#cloud-config\n" + config))
		require.NoError(t, err)
		require.Equal(t, want, plan.CloudInit.Files != nil, config)
	}
}

func TestCloudInitJudgesTheSyntax(t *testing.T) {
	t.Parallel()
	plan, err := ParseForCloudInit([]byte("#cloud-config\nruncmd: [\"a\\/b\"]"))
	require.NoError(t, err)
	require.True(t, plan.CloudInit.Opaque)
	problems, err := plan.CloudInit.Rejected([]byte("#cloud-config\n\n# from 1 files\n# unread-0001\n\n---\n"))
	require.NoError(t, err)
	require.Empty(t, problems)
	_, err = plan.CloudInit.Rejected([]byte("#cloud-config\n\n---\n{}\n"))
	require.ErrorContains(t, err, "line 2")
}

func TestAGuestWithoutCloudInitRunsTheRest(t *testing.T) {
	t.Parallel()
	const header, script = "#cloud-config\n", "#!/bin/sh\nscript"
	for text, want := range map[string]string{
		header + "runcmd: [a]\nruncmd: [b]":                                    "b IGNORES the key in line 2 that line 3 repeats",
		header + "write_files: [{content: s3cret}]\nruncmd: [a]":               "a FAILS write_files[0], line 2: path is required",
		message("text/x-unheard-of", "s3cret", "text/plain", script):           "script IGNORES the part part-001 with its unknown type",
		message("text/plain", "#cloud-boothook\ns3cret", "text/plain", script): "script IGNORES the part part-001 (#cloud-boothook: put its commands into bootcmd)",
	} {
		plan, err := Parse([]byte(text))
		require.NoError(t, err, text)
		require.Equal(t, want, summary(plan))
		require.Len(t, new(Inspector).Check([]byte(text), false), 1, "the server warns about %q", text)
	}
}

func TestCheckWarnsAboutATruncatedMessage(t *testing.T) {
	t.Parallel()
	whole := message("text/plain", "#!/bin/sh\nrm -r /srv/cache")
	truncated, _, _ := strings.Cut(whole, "cache")
	for _, hasCloudInit := range []bool{false, true} {
		require.Empty(t, new(Inspector).Check([]byte(whole), hasCloudInit))
		warnings := new(Inspector).Check([]byte(truncated), hasCloudInit)
		require.Len(t, warnings, 1)
		require.Contains(t, warnings[0], "no closing boundary")
	}
}

package command

import (
	"bytes"
	"strings"
	"testing"
)

// Who calls it in a wrong way is told so in a line or by the usage, and nothing of a
// configuration is quoted.
func TestWrong(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args     []string
		in, want string
		code     int
	}{
		{args: []string{"infra-guest"}, want: "infra-guest sandbox --dir", code: 2},
		{args: []string{"infra-guest", "dance"}, want: "infra-guest sandbox --dir", code: 2},
		{args: []string{"infra-guest", "status", "--wat"}, want: "not defined: -wat", code: 2},
		{args: []string{"infra-guest", "status", "now"}, want: `unexpected argument "now"`, code: 2},
		{args: []string{"infra-guest", "sandbox"}, want: "--dir and --listen are required\n", code: 1},
		{args: []string{"/bin/shutdown", "tomorrow"}, want: "the delay must be now or a number of minutes, such as +5\n", code: 1},
		{args: []string{"infra-guest", "configure"}, in: `{"userData": "s3cret"`, want: "is invalid or truncated JSON at byte 21\n", code: 1},
		{args: []string{"infra-guest", "configure"}, in: `{"userData": ["s3cret"]}`, want: "a field of the wrong type\n", code: 1},
	} {
		var out, errs bytes.Buffer
		code := Run(c.args, strings.NewReader(c.in), &out, &errs)
		if code != c.code || !strings.Contains(errs.String(), c.want) || out.Len() > 0 || strings.Contains(errs.String(), "s3cret") {
			t.Errorf("%q: exit code %d, %q", c.args, code, errs.String())
		}
	}
}

// Options of sudo that mean something to root are kept, the others skipped.
func TestSudo(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"apt-get -y install x":        "root: apt-get -y install x",
		"-E -n -- ls -l":              "root: ls -l",
		"-u bob -H A=1 B=2 sh -c":     "bob A=1 B=2: sh -c",
		"--user=bob /opt/x=y/program": "bob: /opt/x=y/program",
		"-i":                          "root:",
	} {
		env, args, user, err := parseSudo(nil, strings.Fields(line))
		got := strings.TrimSpace(strings.Join(append([]string{user}, env...), " ") + ": " + strings.Join(args, " "))
		if err != nil || got != want {
			t.Errorf("%s: %q, %v", line, got, err)
		}
	}
}

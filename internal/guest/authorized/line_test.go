package authorized

import (
	"crypto/ed25519"
	"errors"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/validation"
)

func newKey(t *testing.T) ssh.PublicKey {
	t.Helper()
	public, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ssh.NewPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// A line's options are honoured, or the line lets nobody in. Certificates are tested with
// OpenSSH's client, in package sshd.
func TestOptions(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	all := Permissions{PTY: true, PortForwarding: true, AgentForwarding: true}
	for options, want := range map[string]*Permissions{
		"":                            &all,
		"no-agent-forwarding":         {PTY: true, PortForwarding: true},
		"no-pty":                      {PortForwarding: true, AgentForwarding: true},
		"restrict":                    {},
		"restrict,pty":                {PTY: true},
		"no-port-forwarding":          {PTY: true, AgentForwarding: true},
		`command="echo \"a, b\""`:     {PTY: true, PortForwarding: true, AgentForwarding: true, Command: `echo "a, b"`},
		`expiry-time="20260502"`:      &all,
		`expiry-time="20260430"`:      nil,
		`EXPIRY-TIME="202605011159Z"`: nil,
		`expiry-time="soon"`:          nil,
		`from="192.0.2.1"`:            nil,
		`permitopen="a:1"`:            nil,
		`environment="A=1"`:           nil,
		`tunnel="1"`:                  nil,
		"cert-authority":              nil, // the key itself doesn't get in
		`principals="root"`:           nil,
	} {
		key := newKey(t)
		lines, problems := Parse("# a comment\n\n" + strings.TrimSpace(options+" "+string(ssh.MarshalAuthorizedKey(key))) + "\r\n")
		rights, err := Check(lines, "root", key, now)
		if want == nil {
			if !errors.Is(err, ErrRefused) {
				t.Errorf("%s: %+v, %v", options, rights, err)
			}
			continue
		}
		if err != nil || len(problems) > 0 || *rights != *want {
			t.Errorf("%s: %+v, %v, %v", options, rights, err, problems)
		}
	}
	lines, _ := Parse(string(ssh.MarshalAuthorizedKey(newKey(t))))
	if _, err := Check(lines, "root", newKey(t), now); !errors.Is(err, ErrRefused) {
		t.Errorf("another key: %v", err)
	}
}

// TestOptionsAreToldBefore: whoever gives an object a line with an option that can't be
// honoured is warned, and nobody else is.
func TestOptionsAreToldBefore(t *testing.T) {
	const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJp4UeYmwH1nXhKeRxwgMWRQ3xsRCEpkuGhLOKBZ4mQm"
	for _, option := range []string{ // all of sshd(8)
		"agent-forwarding", "cert-authority", `command="date"`, `environment="A=b"`, `expiry-time="20300101"`, `from="10.0.0.1"`,
		"no-agent-forwarding", "no-port-forwarding", "no-pty", "no-user-rc", "no-X11-forwarding", `permitlisten="8080"`, `permitopen="a:1"`,
		"port-forwarding", `cert-authority,principals="p"`, "pty", "no-touch-required", "verify-required", "restrict", `tunnel="0"`, "user-rc", "X11-forwarding",
	} {
		line := option + " " + key
		_, problems := Parse(line)
		warnings := validation.SSHKeyWarnings([]string{line}, field.NewPath("keys"))
		if len(problems) != len(warnings) {
			t.Errorf("%s: the guest says %v, the API %q", option, problems, warnings)
		}
	}
}

//go:build linux

package account

import (
	"os"
	"path/filepath"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// CanLogIn reports whether the user has a shell that accepts logins.
func (a *Account) CanLogIn() bool {
	name := filepath.Base(a.Shell)
	return name != "nologin" && name != "false"
}

// LoginEnvironment returns the variables that pam_env sets for a login, as NAME=value strings. If
// PATH is among them, the function prepends guest.BinDir to its value. That directory contains the
// agent's commands.
func LoginEnvironment() []string {
	var env []string
	for _, path := range []string{"/etc/environment", "/etc/default/locale"} {
		data, _ := os.ReadFile(path) // the files are optional
		for line := range strings.Lines(string(data)) {
			line, _, _ = strings.Cut(strings.TrimRight(line, "\n"), "#") // also inside quotes, as in pam_env
			name, value, ok := strings.Cut(strings.TrimPrefix(strings.TrimLeft(line, " \t"), "export "), "=")
			if !ok || name == "" || strings.ContainsAny(name, " \t") || strings.Contains(line, "\x00") {
				continue
			}
			if strings.HasPrefix(value, `"`) || strings.HasPrefix(value, "'") {
				value = value[1:]
				if strings.HasSuffix(value, `"`) || strings.HasSuffix(value, "'") {
					value = value[:len(value)-1]
				}
			}
			if name == "PATH" {
				value = guest.BinDir + ":" + value
			}
			env = append(env, name+"="+value)
		}
	}
	return env
}

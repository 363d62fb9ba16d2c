package kubectlinfra

import (
	"slices"
	"strings"
)

// sshLog contains the lines that ssh has logged at the level DEBUG1. Only the log shows whether the
// exit code 255 came from ssh or from the remote command. If the log is empty or unrecognized, the
// command is assumed to have started, with an unknown result.
type sshLog []string

func parseSSHLog(text []byte) sshLog {
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\r' || r == '\n' })
}

func (l sshLog) has(texts ...string) bool {
	return slices.ContainsFunc(l, func(line string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(line, text) })
	})
}

// exitedWith255 reports whether the remote command has exited with the code 255.
func (l sshLog) exitedWith255() bool { return slices.Contains(l, "debug1: Exit status 255") }

// signaled reports whether a signal has ended the remote command. The log does not name the signal.
func (l sshLog) signaled() bool { return l.has(" rtype exit-signal ") }

// interrupted reports whether ssh has received SIGINT.
func (l sshLog) interrupted() bool { return slices.Contains(l, "Killed by signal 2.") }

// hungUp reports whether ssh has received SIGHUP.
func (l sshLog) hungUp() bool { return slices.Contains(l, "Killed by signal 1.") }

// neverLoggedIn reports whether it is certain that ssh did not send the command to the guest.
func (l sshLog) neverLoggedIn() bool {
	return len(l) > 0 && !l.has("Authenticated to ", "Authentication succeeded", "Entering interactive session")
}

// permanent reports whether a login failed because of the user's configuration or a key. Retrying
// such a login would fail again.
func (l sshLog) permanent() bool {
	return l.has("Permission denied (", "Host key verification failed") || !l.has("Connecting to ", "Executing proxy ", "Could not resolve ")
}

// errors returns approximately the messages that ssh would print at the log level ERROR.
func (l sshLog) errors() []string {
	return slices.DeleteFunc(slices.Clone(l), func(line string) bool {
		return slices.ContainsFunc([]string{"debug", "OpenSSH_", "Authenticated to ", "Transferred: ", "Bytes per second: ", "Killed by signal "},
			func(prefix string) bool { return strings.HasPrefix(line, prefix) })
	})
}

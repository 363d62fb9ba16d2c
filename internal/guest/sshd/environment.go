//go:build linux

package sshd

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/account"
)

// environment returns the variables of a session. If a name occurs more than once, its last value
// applies.
func (s *session) environment() []string {
	env := []string{"HOME=" + s.user.Home, "USER=" + s.user.Name, "LOGNAME=" + s.user.Name, "SHELL=" + s.user.Shell}
	if s.pty != nil {
		env = append(env, "TERM="+s.pty.Term)
	}
	env = append(env, "PATH="+s.server.Path)
	env = append(env, s.env...)
	env = append(env, account.LoginEnvironment()...)
	// TCP addresses always contain a port.
	client, clientPort, _ := net.SplitHostPort(s.conn.RemoteAddr().String())
	server, serverPort, _ := net.SplitHostPort(s.conn.LocalAddr().String())
	env = append(env,
		"SSH_CLIENT="+strings.Join([]string{client, clientPort, serverPort}, " "),
		"SSH_CONNECTION="+strings.Join([]string{client, clientPort, server, serverPort}, " "))
	if socket := s.agentSocket(); socket != "" {
		env = append(env, "SSH_AUTH_SOCK="+socket)
	}
	return env
}

// acceptsVariable reports whether the client may set a variable. If the key has a forced command,
// the client may set only the locale, because variables such as BASH_ENV would run other commands.
func (s *session) acceptsVariable(name string) bool {
	if name == "" || strings.Contains(name, "=") {
		return false
	}
	return s.rights.Command == "" || name == "LANG" || strings.HasPrefix(name, "LC_")
}

// messageOfTheDay returns /etc/motd and the userIDNotice for a terminal, unless the user has turned them off.
func messageOfTheDay(user *account.Account) []byte {
	if _, err := os.Stat(filepath.Join(user.Home, ".hushlogin")); err == nil {
		return nil
	}
	message, _ := os.ReadFile("/etc/motd") // the file is optional

	uidMap, _ := os.ReadFile("/proc/self/uid_map") // a kernel without user namespaces lacks the file
	message = append(message, userIDNotice(string(uidMap))...)
	return bytes.ReplaceAll(message, []byte("\n"), []byte("\r\n"))
}

// userIDNotice explains the limits of a guest whose user namespace maps a single ID.
func userIDNotice(uidMap string) string {
	if fields := strings.Fields(uidMap); len(fields) != 3 || fields[2] != "1" {
		return ""
	}
	return "This guest has only one user ID, so programs that change users or owners fail, such as apt and initdb.\n" +
		"Use `tar --no-same-owner` and `rsync --no-owner --no-group`, or rent a virtual machine.\n"
}

// maintenanceNotice returns the text that tells a user at a terminal how to repair the guest.
func maintenanceNotice(mode guest.Maintenance) string {
	if mode == "" {
		return ""
	}
	return "\r\nThis guest is in " + string(mode) + " mode, so its services are not running.\r\n" +
		"To find the cause, run `journalctl -b -p warning` and `findmnt --verify`, which checks /etc/fstab.\r\n" +
		"If / is read-only, run `mount -o remount,rw --options-mode=ignore /`. After the repair, run `reboot`.\r\n\r\n"
}

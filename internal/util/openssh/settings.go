// Package openssh reads the user's configuration of the OpenSSH client.
package openssh

import (
	"context"
	"os/exec"
	"strings"
	"time"
)

// LoginTimeout leaves time for a passphrase. It equals the default LoginGraceTime of sshd.
const LoginTimeout = 2 * time.Minute

// Settings has the value of each keyword, which is in lowercase. A keyword that can be repeated has its last value.
type Settings map[string]string

// Resolve returns the settings that ssh uses with the given arguments, without connecting. It returns nil if ssh fails.
// A login with those arguments then reports the cause.
func Resolve(ctx context.Context, args ...string) Settings {
	output, err := printSettings(ctx, args)
	if err != nil {
		return nil
	}
	settings := Settings{}
	for line := range strings.Lines(output) {
		keyword, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		settings[keyword] = value
	}
	return settings
}

// RemoteForwards returns all remote forwards that ssh requests with the given arguments, without connecting.
func RemoteForwards(ctx context.Context, args ...string) (forwards []string, err error) {
	output, err := printSettings(ctx, args)
	for line := range strings.Lines(output) {
		if forward, found := strings.CutPrefix(strings.TrimSpace(line), "remoteforward "); found {
			forwards = append(forwards, forward)
		}
	}
	return forwards, err
}

func printSettings(ctx context.Context, args []string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, LoginTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "ssh", append([]string{"-G"}, args...)...) //nolint:gosec // the callers validate the host
	var output strings.Builder
	cmd.Stdout = &output
	cmd.WaitDelay = time.Second
	err := cmd.Run()
	return output.String(), err
}

// UsesProxy reports whether another program opens the connection. ConnectTimeout then includes the time in which that
// program waits for a passphrase.
func (s Settings) UsesProxy() bool { return s["proxyjump"] != "" || s["proxycommand"] != "" }

package standalone

import (
	"path/filepath"
	"regexp"
	"strings"
)

// plainWord matches text that a shell does not interpret.
var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// shellWord quotes text for a command that the user copies to a shell.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// absConfig returns the absolute path of the configuration file.
func (c *cli) absConfig() string {
	path, err := filepath.Abs(c.configPath())
	if err != nil {
		return c.configPath()
	}
	return path
}

// usesDefaultConfig reports whether the current user's commands find the configuration file without --config.
func (c *cli) usesDefaultConfig() bool {
	path, _ := c.defaultPaths()
	return c.absConfig() == path
}

// command returns the command line that runs a subcommand for this installation. It includes sudo
// and --config if the installation requires them.
func (c *cli) command(args string) string {
	line := strings.TrimSpace("infra-apiserver standalone " + args)
	if c.absConfig() == systemConfig {
		return "sudo " + line
	}
	if c.root && c.sudoUID != "" {
		line = "sudo " + line
	}
	if !c.usesDefaultConfig() {
		line += " --config " + shellWord(c.absConfig())
	}
	return line
}

// serviceCommand returns the command that starts or restarts the service. If the installation has
// no systemd unit, the command runs the service in the foreground.
func (c *cli) serviceCommand(systemctl string) string {
	switch {
	case c.absConfig() == systemConfig:
		return "sudo systemctl " + systemctl + " infra-apiserver"
	case c.hasUserUnit():
		return "systemctl --user " + systemctl + " " + c.userUnitName()
	}
	return c.command("")
}

// stopFirst completes the advice to restart a service that runs in the foreground.
func (c *cli) stopFirst() string {
	if c.hasUnit() {
		return ""
	}
	return ", after you have stopped its process"
}

// logCommand returns the command that shows the end of the service's log. It returns "" if the
// installation has no systemd unit.
func (c *cli) logCommand() string {
	switch {
	case c.absConfig() == systemConfig:
		return "sudo journalctl -n 20 -u infra-apiserver"
	case c.hasUserUnit():
		return "journalctl --user -n 20 -u " + c.userUnitName()
	}
	return ""
}

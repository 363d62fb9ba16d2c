package command

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/guest/account"
)

// sudo is for guests where the system's own can't work, as in a sandbox, whose programs
// belong to nobody there. Much user data calls it, though root runs it: so this one gives
// root what it has, and others nothing.
func sudo(_ streams, args []string) (int, error) {
	if os.Geteuid() != 0 {
		return 0, errors.New("sudo: users cannot become root in this guest")
	}
	env, args, user, err := parseSudo(os.Environ(), args)
	if err != nil {
		return 0, err
	}
	a, err := account.Lookup(user)
	if err != nil {
		return 0, fmt.Errorf("sudo: %w", err)
	}
	if len(args) == 0 {
		args = []string{a.Shell}
	}
	program, err := findProgram(args[0])
	if err != nil {
		return 0, fmt.Errorf("sudo: %w", err)
	}
	if c := a.Credential(); c != nil {
		env = append(env, "HOME="+a.Home, "USER="+a.Name, "LOGNAME="+a.Name)
		groups := make([]int, len(c.Groups))
		for i, group := range c.Groups {
			groups[i] = int(group)
		}
		if err := errors.Join(syscall.Setgroups(groups), syscall.Setgid(int(c.Gid)), syscall.Setuid(int(c.Uid))); err != nil {
			return 0, fmt.Errorf("sudo: %w", err)
		}
	}
	return 0, fmt.Errorf("sudo: %s: %w", args[0], syscall.Exec(program, args, env)) //nolint:gosec // that is what it is for
}

// parseSudo reads the options that matter to root; the others change nothing here.
func parseSudo(env, args []string) (_, command []string, user string, err error) {
	user = "root"
	for len(args) > 0 {
		arg := args[0]
		name, value, assigned := strings.Cut(arg, "=")
		switch {
		case arg == "--":
			return env, args[1:], user, nil
		case arg == "-u" || arg == "--user" || arg == "-g" || arg == "--group" || arg == "-p" || arg == "--prompt":
			if len(args) < 2 {
				return nil, nil, "", fmt.Errorf("sudo: %s requires a value", arg)
			}
			if strings.Contains(arg, "u") && arg != "--group" {
				user = args[1]
			}
			args = args[1:]
		case name == "--user":
			user = value
		case strings.HasPrefix(arg, "-"):
		case assigned && !strings.Contains(name, "/"):
			env = append(env, arg)
		default:
			return env, args, user, nil
		}
		args = args[1:]
	}
	return env, nil, user, nil
}

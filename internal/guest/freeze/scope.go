//go:build linux

package freeze

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest/control"
)

// scope decides which processes belong to the guest's user.
type scope struct {
	agent int
	// command is the agent's first argument.
	command string
	// systemd is true in a virtual machine whose agent is a service.
	systemd bool
	// mounts is the guest's mount namespace if the guest shares its PID namespace, and otherwise "".
	mounts string
}

// findScope checks that the caller is a data session in a guest.
func findScope() (*scope, error) {
	if len(os.Args) < 2 || os.Args[1] != "data" {
		return nil, ErrNotInGuest
	}
	agent, err := control.AgentPID(control.Socket)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotInGuest, err)
	}
	if agent == os.Getpid() { // gVisor reports the caller as the socket's peer
		agent = 1
	}
	return scopeOf(agent)
}

// Agent returns the PID of the guest's agent, and the command of infra-guest that it runs.
func Agent() (pid int, command string, err error) {
	s, err := findScope()
	if err != nil {
		return 0, "", err
	}
	return s.agent, s.command, nil
}

// scopeOf returns the scope of the guest whose agent has the given PID.
func scopeOf(agent int) (*scope, error) {
	self, _ := os.Readlink("/proc/self") // the comparison fails if /proc is missing
	args := arguments(agent)
	switch {
	case self != strconv.Itoa(os.Getpid()) || len(args) < 2 || args[1] != "serve" && args[1] != "in-sandbox":
		return nil, fmt.Errorf("%w: the agent is in another PID namespace", ErrNotInGuest)
	case agent == 1:
		return &scope{agent: agent, command: args[1]}, nil
	case slices.Contains(args, "--machine"):
		return &scope{agent: agent, command: args[1], systemd: true}, nil
	}
	own, first := mountNamespace(agent), mountNamespace(1)
	if own == "" || first == "" || own == first || own != mountNamespace(os.Getpid()) {
		return nil, fmt.Errorf("%w: the agent shares its processes and mounts with the host", ErrNotInGuest)
	}
	return &scope{agent: agent, command: args[1], mounts: own}, nil
}

// targets returns the user's processes, with each parent before its children.
func (s *scope) targets() ([]*process, error) {
	all, err := readProcesses()
	if err != nil {
		return nil, err
	}
	spared := map[int]bool{1: true, s.agent: true}
	for p := all[os.Getpid()]; p != nil && !spared[p.PID]; p = all[p.parent] { // the ancestors carry the session's streams
		spared[p.PID] = true
	}
	agent := procFile(s.agent, "cmdline")
	var targets []*process
	for _, p := range all {
		if spared[p.PID] || p.kernel || p.ended() || s.foreign(p) {
			continue
		}
		// The agent cannot start any other program while its new child has not called exec.
		if p.parent == s.agent && procFile(p.PID, "cmdline") == agent {
			continue
		}
		// The shell is checked first, because it can turn into the command between the two checks.
		if !s.inRequesterShell(all[p.session]) && !isAgentCommand(p) {
			targets = append(targets, p)
		}
	}
	slices.SortFunc(targets, func(a, b *process) int { return a.depth - b.depth })
	return targets, nil
}

// systemdService matches the control groups of systemd's own services, such as the journal.
var systemdService = regexp.MustCompile(`(?m):/system\.slice/systemd-[a-z]+\.service(/.*)?$`)

// foreign reports whether a process belongs to systemd or to another container.
func (s *scope) foreign(p *process) bool {
	return s.mounts != "" && mountNamespace(p.PID) != s.mounts || s.systemd && systemdService.MatchString(procFile(p.PID, "cgroup"))
}

// agentCommands are the commands of infra-guest that must keep running. None of them changes the
// user's files during a pause or a fence.
var agentCommands = []string{"data", WatchdogCommand, "configure", "status", "log", "acknowledge", "keep-network"}

func isAgentCommand(p *process) bool {
	args := arguments(p.PID)
	return len(args) > 1 && filepath.Base(args[0]) == "infra-guest" && slices.Contains(agentCommands, args[1])
}

// requesterCommand matches the commands that the requester passes to root's shell.
var requesterCommand = regexp.MustCompile(`^(exec )?[\w/.-]*infra-guest (` + strings.Join(agentCommands, "|") + `)( --\w+)?$`)

// inRequesterShell reports whether a session's leader is a shell that runs a command of the requester.
func (s *scope) inRequesterShell(leader *process) bool {
	if leader == nil || leader.parent != s.agent {
		return false
	}
	args := arguments(leader.PID)
	return len(args) == 3 && args[1] == "-c" && requesterCommand.MatchString(args[2])
}

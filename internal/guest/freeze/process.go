//go:build linux

package freeze

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// identity identifies a process even if the kernel reuses its PID.
type identity struct {
	PID   int    `json:"pid"`
	Start string `json:"start"`
}

// process is an entry of /proc. See proc_pid_stat(5).
type process struct {
	identity
	name                   string
	state                  byte
	parent, group, session int
	threads                int
	kernel, terminal       bool
	// depth is the number of the process's ancestors.
	depth int
}

// kernelThread is the flag PF_KTHREAD.
const kernelThread = 0x200000

// readProcess parses the stat file in dir. It returns false if the process has ended.
func readProcess(dir string) (*process, bool) {
	data, err := os.ReadFile(dir + "/stat")
	open, end := bytes.IndexByte(data, '('), bytes.LastIndexByte(data, ')')
	if err != nil || open < 0 || end < open {
		return nil, false
	}
	f := strings.Fields(string(data[end+1:]))
	if len(f) < 20 {
		return nil, false
	}
	number := func(s string) int {
		n, _ := strconv.Atoi(strings.TrimSpace(s)) // the kernel writes valid numbers
		return n
	}
	return &process{
		identity: identity{PID: number(string(data[:open])), Start: f[19]}, name: string(data[open+1 : end]), state: f[0][0],
		parent: number(f[1]), group: number(f[2]), session: number(f[3]), kernel: number(f[6])&kernelThread != 0, threads: number(f[17]),
		terminal: number(f[4]) != 0,
	}, true
}

func procDir(pid int) string { return "/proc/" + strconv.Itoa(pid) }

// readProcesses returns all processes by PID.
func readProcesses() (map[int]*process, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	all := map[int]*process{}
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			if p, ok := readProcess(procDir(pid)); ok {
				all[pid] = p
			}
		}
	}
	for _, p := range all {
		for up := all[p.parent]; up != nil && p.depth < len(all); up = all[up.parent] {
			p.depth++
		}
	}
	return all, nil
}

// Descendants returns the PIDs of the caller's descendants. Any process can call it.
func Descendants() ([]int, error) {
	all, err := readProcesses()
	var pids []int
	for _, p := range all {
		for up, steps := p, p.depth; steps > 0; up, steps = all[up.parent], steps-1 {
			if up.parent == os.Getpid() {
				pids = append(pids, p.PID)
				break
			}
		}
	}
	return pids, err
}

// ended reports whether the process is a zombie. The main thread can also be a zombie while other
// threads run.
func (p *process) ended() bool { return (p.state == 'Z' || p.state == 'X') && p.threads <= 1 }

// stopped reports whether every thread has stopped. A thread in uninterruptible sleep has not
// stopped, because it may be in the middle of a write.
func (p *process) stopped() bool {
	still := func(state byte) bool { return strings.IndexByte("TtZX", state) >= 0 }
	if p.threads <= 1 || !still(p.state) {
		return still(p.state)
	}
	threads, _ := os.ReadDir(procDir(p.PID) + "/task") // a process that has ended has no threads
	for _, t := range threads {
		if thread, ok := readProcess(procDir(p.PID) + "/task/" + t.Name()); ok && !still(thread.state) {
			return false
		}
	}
	return true
}

// halted reports whether the process cannot run.
func (p *process) halted() bool { return p.stopped() || p.frozen() }

func (p *process) String() string { return fmt.Sprintf("process %d (%s)", p.PID, p.name) }

// procFile returns a file of a process, or "" if the process has ended.
func procFile(pid int, name string) string {
	data, _ := os.ReadFile(procDir(pid) + "/" + name)
	return string(data)
}

// arguments returns a process's command line. The result has at least one element.
func arguments(pid int) []string {
	return strings.Split(strings.TrimSuffix(procFile(pid, "cmdline"), "\x00"), "\x00")
}

// mountNamespace identifies a process's mount namespace by its first mount. The link in
// /proc/PID/ns would require a capability that a container lacks.
func mountNamespace(pid int) string {
	id, _, _ := strings.Cut(procFile(pid, "mountinfo"), " ")
	return id
}

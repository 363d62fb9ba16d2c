//go:build linux

package openssh

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
)

// maxIncludeDepth limits the nesting of Include directives. sshd has the same limit.
const maxIncludeDepth = 16

// effective returns the system's sshd settings for a user and a client. It gets them by running
// sshd -T, but reuses the cached output if the settings cannot have changed.
func (s *Server) effective(ctx context.Context, user string, client net.IP) (settings, error) {
	system := systemConfig()
	var inputs strings.Builder
	info, err := os.Stat(program)
	if err != nil {
		return nil, err
	}
	fmt.Fprintln(&inputs, info.ModTime(), info.Size())
	constant := readConfig(&inputs, system, 0)
	if last := s.last.Load(); constant && last != nil && last.inputs == inputs.String() {
		return last.settings, nil
	}
	text, err := s.Processes.Capture(ctx, program, "-T", "-f", system, "-h", s.HostKeyFile, "-C", fmt.Sprintf("user=%s,host=%s,addr=%[2]s", user, client))
	if err != nil {
		return nil, err
	}
	result := parseSettings(string(text))
	if constant {
		s.last.Store(&cachedSettings{inputs.String(), result})
	}
	return result, nil
}

// cachedSettings caches the output of sshd -T for one sshd binary and one set of configuration
// files.
type cachedSettings struct {
	inputs   string
	settings settings
}

// readConfig appends a configuration file and its included files to the builder. It returns true
// only if the settings depend on nothing but these files. A Match block, for example, makes them
// depend on the connection.
func readConfig(to *strings.Builder, path string, depth int) bool {
	data, err := os.ReadFile(path)
	if err != nil || depth > maxIncludeDepth {
		return false
	}
	fmt.Fprintf(to, "%q %q\n", path, data)
	for line := range strings.Lines(string(data)) {
		words := strings.Fields(strings.Replace(line, "=", " ", 1))
		if len(words) == 0 {
			continue
		}
		switch strings.ToLower(strings.Trim(words[0], `"`)) {
		case "match":
			return false
		case "include":
			if strings.ContainsAny(line, `"'\~[=`) || !readIncluded(to, words[1:], depth+1) {
				return false
			}
		}
	}
	return true
}

func readIncluded(to *strings.Builder, patterns []string, depth int) bool {
	for _, pattern := range patterns {
		if !filepath.IsAbs(pattern) {
			pattern = "/etc/ssh/" + pattern
		}
		paths, _ := filepath.Glob(pattern) // a pattern without brackets or backslashes is valid
		for _, path := range paths {
			if !readConfig(to, path, depth) {
				return false
			}
		}
	}
	return true
}

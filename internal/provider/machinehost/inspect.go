package machinehost

import (
	"regexp"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// maxExcerpt is the maximum length of a console excerpt. The excerpt must fit in a receipt's
// reason. The requester quotes that reason in a message, so the excerpt must fit there too.
const maxExcerpt = 600

// Inspect implements supervisor.Inspector. It reports the last console lines of a new guest that does not boot,
// because the tenant cannot read the host's log.
func (*Host) Inspect(dir string) supervisor.Report {
	r := supervisor.Report{PowerCut: machine.PowerWasCut(dir), DiskNotGrown: machine.DiskNotGrown(dir)}
	if machine.Paused(dir) {
		r.Paused = provider.CodeHostDiskFull
	}
	if output, ok := machine.BootOutput(dir); ok {
		r.BootProblem = "its console is empty"
		if text := excerpt(output); text != "" {
			r.BootProblem = "its console ends with: " + text
		}
	}
	return r
}

// NewGuestBytes implements supervisor.Pauser. Debian with Docker and a small project takes 1.2 GiB.
func (*Host) NewGuestBytes() int64 { return 2 << 30 }

// terminalCodes matches the escape sequences that firmware and init systems print.
var terminalCodes = regexp.MustCompile(`\x1b(\[[\x30-\x3f]*[\x20-\x2f]*[\x40-\x7e]|[\x20-\x2f]*[\x30-\x7e])`)

// excerpt returns the last lines of a console as one line of printable ASCII that requires no escaping.
func excerpt(output []byte) string {
	var lines []string
	for line := range strings.Lines(terminalCodes.ReplaceAllString(string(output), "")) {
		line = strings.Map(func(r rune) rune {
			switch {
			case r == '"':
				return '\''
			case r < ' ' || r > '~' || r == '\\':
				return ' '
			}
			return r
		}, line)
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	for i, line := range slices.Backward(lines) {
		if strings.Contains(line, "Kernel panic - not syncing") && !strings.Contains(line, "end Kernel panic") {
			lines = lines[:i+1] // the stack trace would displace the cause
			break
		}
	}
	text := strings.Join(lines, " | ")
	if len(text) > maxExcerpt {
		return "..." + text[len(text)-maxExcerpt:]
	}
	return text
}

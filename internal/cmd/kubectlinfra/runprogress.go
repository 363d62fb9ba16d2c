package kubectlinfra

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

// obstacleDelay is how long an obstacle, such as a missing bid, must last before it is shown. Brief
// obstacles are normal.
const obstacleDelay = 2 * time.Second

// progress prints the steps of a command that waits.
type progress struct {
	out     io.Writer
	clock   clock.PassiveClock
	started time.Time

	mu sync.Mutex // guards the fields below, and out
	// step is the last step that was shown. obstacle is the current obstacle, which may not be shown yet.
	step, obstacle string
	// bytes and bytesAt are the amount and the time of the last line that showed a transfer.
	bytes   int64
	bytesAt time.Time
}

// show prints a new step, and drops the pending obstacle. An empty step prints nothing.
func (p *progress) show(step string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if step != p.step && step != "" {
		p.printLocked(step)
	}
	p.step, p.obstacle = step, ""
}

// showIfLasting prints an obstacle unless the run makes progress first.
func (p *progress) showIfLasting(obstacle string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if obstacle == p.obstacle {
		return
	}
	p.obstacle = obstacle
	time.AfterFunc(obstacleDelay, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.obstacle == obstacle {
			p.printLocked(waitingLine(obstacle))
		}
	})
}

// waitingLine introduces an obstacle, unless its text already does.
func waitingLine(obstacle string) string {
	if rest, found := strings.CutPrefix(obstacle, "waiting "); found {
		return "Waiting " + rest
	}
	return "Waiting: " + obstacle
}

func (p *progress) printLocked(message string) {
	fmt.Fprintf(p.out, "[%5.1fs] %s\n", p.clock.Since(p.started).Seconds(), printable.Line(message))
}

// update shows the current step or obstacle.
func (p *progress) update(current client.Progress) {
	switch {
	case current.Obstacle != "":
		p.showIfLasting(current.Obstacle)
	case current.Bytes > 0 || current.TotalBytes > 0:
		p.showTransfer(current)
	default:
		p.show(current.Step)
	}
}

// showTransfer prints how many bytes a step has transferred. The interval between two lines grows
// from one second to 30 seconds, so that a long transfer does not flood the terminal.
func (p *progress) showTransfer(current client.Progress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.obstacle = ""
	interval := min(max(p.clock.Since(p.started)/10, time.Second), 30*time.Second)
	if current.Step == p.step && (current.Bytes == p.bytes || p.clock.Since(p.bytesAt) < interval) {
		return
	}
	p.step, p.bytes, p.bytesAt = current.Step, current.Bytes, p.clock.Now()
	line := current.Step + ": " + units.FormatSize(current.Bytes)
	if current.TotalBytes > 0 {
		line += " of " + units.FormatSize(current.TotalBytes)
	}
	p.printLocked(line)
}

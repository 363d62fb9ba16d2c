package kubectlinfra

import (
	"fmt"
	"io"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// obstacleDelay is how long an obstacle, such as a missing bid, must last before it is shown. Brief
// obstacles are normal.
const obstacleDelay = 2 * time.Second

// progress prints the steps of `kubectl infra run` and `kubectl infra create`.
type progress struct {
	out     io.Writer
	clock   clock.PassiveClock
	started time.Time

	mu sync.Mutex // guards the fields below, and out
	// step is the last step that was shown. obstacle is the current obstacle, which may not be shown yet.
	step, obstacle string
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
			p.printLocked("Waiting: " + obstacle)
		}
	})
}

func (p *progress) printLocked(message string) {
	fmt.Fprintf(p.out, "[%5.1fs] %s\n", p.clock.Since(p.started).Seconds(), printable.Line(message))
}

// update shows the current step or obstacle.
func (p *progress) update(current client.Progress) {
	if current.Obstacle != "" {
		p.showIfLasting(current.Obstacle)
	} else {
		p.show(current.Step)
	}
}

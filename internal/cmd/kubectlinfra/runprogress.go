package kubectlinfra

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// obstacleDelay is how long an obstacle, such as a missing bid, must last before it is shown. Brief
// obstacles are normal.
const obstacleDelay = 2 * time.Second

// progress prints the steps of `kubectl infra run`.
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
func (p *progress) update(current guestProgress) {
	if current.obstacle != "" {
		p.showIfLasting(current.obstacle)
	} else {
		p.show(current.step)
	}
}

// guestProgress describes how far the request for a guest has come. Either step or obstacle is set.
type guestProgress struct {
	// step is a message such as "Waiting for bids".
	step string
	// obstacle explains what blocks the request. Brief obstacles are normal.
	obstacle string
	ready    bool
}

// progressOf returns the progress of a temporary deployment, or an error if its guest cannot become
// usable.
func progressOf(d *deployment) (guestProgress, error) {
	var status v1alpha1.ContractStatus
	if len(d.status.Contracts) > 0 {
		status = d.status.Contracts[0]
	}
	_, obstacle, _ := strings.Cut(conditionMessage(d, v1alpha1.ConditionReady), runContract+" (")
	switch configured := meta.FindStatusCondition(d.status.Conditions, v1alpha1.ConditionContractsConfigured); {
	case status.Phase == v1alpha1.ContractPhaseFailed:
		return guestProgress{}, fmt.Errorf("no guest was provided: %s", printable.Line(status.Message))
	case status.Phase == v1alpha1.ContractPhaseReleased || d.meta.DeletionTimestamp != nil:
		return guestProgress{}, errors.New("the guest ended before the command started: check that the user data does not power it off, and that --ttl is long enough")
	case configured != nil && configured.Status == metav1.ConditionFalse:
		return guestProgress{}, errors.New(printable.Line(configured.Message))
	case status.Phase == v1alpha1.ContractPhaseDeployed && configured == nil && d.spec.Contracts[0].UserData != "":
		return guestProgress{step: "Applying the user data"}, nil
	case status.Phase == v1alpha1.ContractPhaseDeployed:
		return guestProgress{step: "The guest is ready", ready: true}, nil
	case strings.HasPrefix(obstacle, "no bidders are allowed"):
		return guestProgress{}, errors.New("no bidders are allowed: specify --bidder HANDLE, or allow a host with infra-apiserver standalone request-from " +
			"or with the --bidders flag of infra-controller")
	case obstacle != "":
		return guestProgress{obstacle: strings.TrimSuffix(obstacle, ")")}, nil
	case status.Winner != "":
		return guestProgress{step: "A bidder is starting the guest"}, nil
	default:
		return guestProgress{step: "Waiting for bids"}, nil
	}
}

func conditionMessage(d *deployment, kind string) string {
	if c := meta.FindStatusCondition(d.status.Conditions, kind); c != nil {
		return c.Message
	}
	return ""
}

package check

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"time"

	"k8s.io/client-go/tools/cache"

	"socialweb.computer/infra-apiserver/internal/controller/guestlogin"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/guest/client/httpprobe"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// These defaults apply to a check that omits the fields. The port of each route is also checked every defaultPeriodSeconds.
	defaultPeriodSeconds, defaultFailureThreshold = 30, 3
	// portFailureThreshold gives the service behind a route two minutes to start or restart.
	portFailureThreshold = 5
	// probeInterval is the time between requests to a port that speaks plain HTTP. It is long because services log each request.
	probeInterval = time.Hour
	// retryInterval is the period of a check that has not passed yet, or whose attempt did not count.
	retryInterval = time.Second
	// loginGrace is how long logins may fail before that counts as a failure of the checks.
	loginGrace = time.Minute
)

// Verdict is what the attempts of a check have shown so far.
type Verdict int

// These are the verdicts.
const (
	Undecided Verdict = iota
	Passing
	Failing
)

// Result is the state of one check.
type Result struct {
	Verdict Verdict
	// Failure describes the last failed attempt. It is empty while the check is passing.
	Failure string
	// Project is the last report of a Compose project's check, or nil.
	Project *projectreport.Report
	// Gap is set only for the check of a Compose project.
	Gap Gap
	// SpeaksTLS is set only for the port of a route. It is true if the port fails because it refuses plain HTTP.
	SpeaksTLS bool
}

// Gap is why a guest can have booted unnoticed since its check has last passed.
type Gap int

// These are the gaps.
const (
	NoGap Gap = iota
	MonitorStarted
	ConnectionLost
)

// tally applies a check's thresholds to its attempts.
type tally struct {
	Result
	successes, failures int32
}

func (t *tally) count(check *v1alpha1.Check, err error) {
	if err == nil {
		t.successes, t.failures = t.successes+1, 0
		if t.successes >= check.SuccessThreshold {
			t.Verdict, t.Failure, t.Gap = Passing, "", NoGap
		}
		return
	}
	t.successes, t.failures = 0, t.failures+1
	if t.failures >= cmp.Or(check.FailureThreshold, defaultFailureThreshold) {
		t.Verdict = Failing
	}
	if t.Verdict != Passing {
		t.Failure = err.Error()
	}
}

// monitor runs the checks of one guest.
type monitor struct {
	plan   *plan
	borrow func(context.Context) (Guest, func(), error)
	locks  *guestlogin.Locks
	// changed is called after a result has changed.
	changed func()
	stop    func()
	// readReport reads the guest's report over a connection that an attempt uses.
	readReport func(context.Context, Reporter)
	// knownTLS lists the ports that an earlier monitor has found to speak only TLS.
	knownTLS []int32

	mu            sync.Mutex
	checks, ports []Result
	reportDue     time.Time
}

// monitorsWith returns Monitors that use the connections and the locks of a pool.
func monitorsWith[C Guest](pool *guestlogin.Pool[C], enqueue func(key), readReport func(context.Context, *v1alpha1.ComputeContract, Reporter)) Monitors {
	return func(ctx context.Context, c *v1alpha1.ComputeContract, startingSince time.Time) Monitor {
		m := &monitor{plan: planFor(c), locks: &pool.Locks, changed: func() { enqueue(key(cache.MetaObjectToName(c))) }}
		m.borrow = func(ctx context.Context) (Guest, func(), error) { return pool.Borrow(ctx, c) }
		m.readReport = func(ctx context.Context, conn Reporter) { readReport(ctx, c, conn) }
		m.knownTLS = c.Status.TLSOnlyPorts
		m.start(ctx, startingSince)
		return m
	}
}

// Stop kills the running commands, and releases the guest's lock.
func (m *monitor) Stop() { m.stop() }

func (m *monitor) start(ctx context.Context, startingSince time.Time) {
	ctx, cancel := context.WithCancel(ctx)
	release := m.locks.HoldForChecks(m.plan.uid)
	var running sync.WaitGroup
	m.stop = func() {
		cancel()
		running.Wait()
		release()
	}
	m.checks = make([]Result, len(m.plan.checks))
	m.ports = make([]Result, len(m.plan.ports))
	for i := range m.plan.checks {
		running.Go(func() { m.runCheck(ctx, i, startingSince) })
	}
	for i := range m.plan.ports {
		running.Go(func() { m.watchPort(ctx, i) })
	}
}

func (m *monitor) runCheck(ctx context.Context, i int, startingSince time.Time) {
	check, starting := &m.plan.checks[i], !startingSince.IsZero()
	var t tally
	if isProjectCheck(*check) {
		t.Gap = MonitorStarted
	}
	var failingSince time.Time
	for next := startingSince.Add(seconds(check.InitialDelaySeconds)); sleep.For(ctx, time.Until(next)) == nil; {
		began := time.Now()
		next = began.Add(retryInterval)
		err := m.attempt(ctx, func(g Guest) error {
			if isProjectCheck(*check) {
				g = projectGuest{g, func(report *projectreport.Report) { t.Project = report }}
			}
			return Attempt(ctx, g, check)
		})
		if ctx.Err() != nil || errors.Is(err, guestlogin.ErrNoCertificate) {
			continue
		}
		if isProjectCheck(*check) && errors.Is(err, errDisconnected) {
			t.Gap = ConnectionLost
		}
		grace := m.grace(err, began)
		if grace == 0 {
			failingSince = time.Time{}
		} else if failingSince.IsZero() {
			failingSince = time.Now()
		}
		if grace > 0 && began.Sub(failingSince) < grace {
			continue
		}
		t.count(check, err)
		m.publish(&m.checks[i], t.Result)
		starting = starting && t.Verdict != Passing
		if !starting && !errors.Is(err, errDisconnected) {
			// Attempts start on whole seconds, so that the process wakes up once for many of them.
			next = began.Add(seconds(cmp.Or(check.PeriodSeconds, defaultPeriodSeconds)) + began.Round(time.Second).Sub(began))
		}
	}
}

// grace returns how long a failure must last before it says something about the service.
func (m *monitor) grace(err error, began time.Time) time.Duration {
	stalled := errors.Is(err, errTimeout) || errors.Is(err, errPaused)
	switch {
	case errors.Is(err, errDisconnected):
		return loginGrace
	case stalled && m.locks.BackupRanSince(m.plan.uid, began):
		return 2 * m.plan.maxPause // A backup that repeats itself pauses twice.
	}
	return 0
}

// watchPort counts only the attempts that the guest has answered.
func (m *monitor) watchPort(ctx context.Context, i int) {
	check := &v1alpha1.Check{FailureThreshold: portFailureThreshold}
	port := int(m.plan.ports[i])
	t := tally{Result: Result{SpeaksTLS: slices.Contains(m.knownTLS, m.plan.ports[i])}}
	var probeDue time.Time
	listens := func(g Guest) error {
		ctx, cancel := context.WithTimeout(ctx, seconds(defaultTimeoutSeconds))
		defer cancel()
		if err := client.CheckListening(ctx, g.DialPort, port); err != nil {
			probeDue = time.Time{}
			return err
		}
		if i >= m.plan.httpPorts || time.Now().Before(probeDue) {
			return nil
		}
		switch onlyTLS, err := httpprobe.SpeaksOnlyTLS(ctx, g.DialPort, port, "localhost"); {
		case onlyTLS, err != nil && t.SpeaksTLS: // Only an answer ends the finding.
			return errSpeaksTLS
		case err == nil:
			probeDue = time.Now().Add(probeInterval)
		}
		return nil
	}
	for next := time.Now(); sleep.For(ctx, time.Until(next)) == nil; {
		next = time.Now().Add(seconds(defaultPeriodSeconds))
		if err := m.attempt(ctx, listens); err == nil || errors.Is(err, client.ErrPortClosed) || errors.Is(err, errSpeaksTLS) {
			t.SpeaksTLS = errors.Is(err, errSpeaksTLS)
			t.count(check, err)
			m.publish(&m.ports[i], t.Result)
		}
	}
}

func (m *monitor) attempt(ctx context.Context, run func(Guest) error) error {
	guest, release, err := m.borrow(ctx)
	if errors.Is(err, guestlogin.ErrNoCertificate) {
		return guestlogin.ErrNoCertificate
	} else if err != nil {
		return errDisconnected
	}
	defer release()
	if m.takeReportTurn() {
		m.readReport(ctx, guest)
	}
	return run(guest)
}

// takeReportTurn reports whether this attempt also reads the guest's report.
func (m *monitor) takeReportTurn() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now().Round(time.Second) // as the attempts are scheduled
	if now.Before(m.reportDue) {
		return false
	}
	m.reportDue = now.Add(reportInterval)
	return true
}

func (m *monitor) publish(slot *Result, r Result) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !reflect.DeepEqual(*slot, r) {
		*slot = r
		m.changed()
	}
}

// Results implements Monitor.
func (m *monitor) Results() (checks, ports []Result) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.checks), slices.Clone(m.ports)
}

package supervisor

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// inspectInterval is how often running guests are inspected for changes.
const inspectInterval = 2 * time.Second

// Inspector is a Kind that can report details about its guests, beyond whether their processes are
// running.
type Inspector interface {
	// Inspect returns the report for the guest in a directory. It is called often, so it must be cheap.
	Inspect(dir string) Report
	// Warning describes the isolation problems that Check found, or returns nil.
	Warning() *provider.Warning
}

// Report describes the problems of a guest. The zero value means that there are none.
type Report struct {
	// Paused is the diagnostic code of a guest whose process runs but makes no progress.
	Paused string
	// BootProblem becomes provider.Guest.BootProblem.
	BootProblem string
	// PowerCut is true if the guest's last run ended because it did not shut down in time.
	PowerCut bool
	// DiskNotGrown is true if the guest has started with a smaller disk than it should have.
	DiskNotGrown bool
	// Warning describes an isolation problem of this guest while it runs.
	Warning provider.Warning
}

// Warning checks the host and describes any problem with the isolation of its guests, or returns
// nil.
func (p *Provider) Warning(ctx context.Context) (*provider.Warning, error) {
	k, ok := p.kind.(Inspector)
	if !ok {
		return nil, nil
	}
	if err := p.check(ctx); err != nil {
		return nil, err
	}
	return k.Warning(), nil
}

// KnownWarning is like Warning, but does not wait for a check of the host.
func (p *Provider) KnownWarning() *provider.Warning {
	if k, ok := p.kind.(Inspector); ok {
		return k.Warning()
	}
	return nil
}

// inspect adds the Kind's reports to an observation.
func (p *Provider) inspect(at deploymentDir, o *provider.Observed) {
	k, ok := p.kind.(Inspector)
	if !ok {
		return
	}
	o.Warning = k.Warning()
	for i := range o.Guests {
		g := &o.Guests[i]
		dir := filepath.Join(at.guests(), g.Name)
		report := k.Inspect(dir)
		p.noteReport(dir, report, false)
		g.BootProblem = report.BootProblem
		if report.Warning.Reason != "" && g.Phase == v1alpha1.GuestRunning && o.Warning == nil {
			o.Warning = &report.Warning
		}
		if report.PowerCut && g.Phase == v1alpha1.GuestStopped && g.Reason == provider.ReasonStopped {
			g.Reason = provider.ReasonPowerCut
		}
		if report.DiskNotGrown && g.Phase == v1alpha1.GuestRunning {
			g.Reason = provider.CodeDiskNotGrown
		}
		if report.Paused != "" && g.Phase == v1alpha1.GuestRunning {
			g.Phase = v1alpha1.GuestLost
		}
		if report.Paused != "" {
			g.Reason = report.Paused
		}
	}
}

// noteReport stores a guest's report, and returns whether the report has changed since the last
// poll. The parameter polled is false if the caller is Observe.
//
// Observe can see a temporary state that is gone by the next poll. That poll must still report a
// change, so that the controllers do not keep showing the temporary state.
func (p *Provider) noteReport(dir string, report Report, polled bool) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := p.watches[dir]
	if w == nil {
		return false
	}
	changed = w.reportChanged || w.report != report
	w.report, w.reportChanged = report, changed && !polled
	return changed
}

// pollReports notifies the controllers whenever the report of a running guest changes. It runs
// until the provider is closed.
func (p *Provider) pollReports(k Inspector) {
	wait.UntilWithContext(p.ctx, func(context.Context) {
		p.mu.Lock()
		dirs := slices.Collect(maps.Keys(p.watches))
		p.mu.Unlock()
		for _, dir := range dirs {
			if p.noteReport(dir, k.Inspect(dir), true) {
				p.notifyAll(deploymentDir{dir: filepath.Dir(filepath.Dir(dir))})
			}
		}
	}, inspectInterval)
}

package simulation

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/controller/check"
	"socialweb.computer/infra-apiserver/internal/controller/delivery"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file connects the check and delivery controllers to the simulation.

// agentFacts is what a guest's checks and its agent show.
type agentFacts struct {
	sick  bool
	keys  guest.Keys
	table guest.Table
}

// healthFacts is a site's part of the checks. Its controllers get work only if hasChecks is true, so that
// they do not change the schedules of other tests.
type healthFacts struct {
	hasChecks bool
	// passed has the last result of each monitor, by the name of its ComputeContract.
	passed map[string]bool
	// reported has the problems that have been listed and have not ended, by key.
	reported map[string]problem.Problem
}

func (s *site) launchHealth() {
	s.passed = map[string]bool{}
	monitors := func(_ context.Context, c *contract, _ time.Time) check.Monitor { return monitor{s, c} }
	launch(s.checks, inWorldTime(s.clock, check.NewReconciler(healthAPI{s}, monitors, s.clock).Reconcile))
	launch(s.deliveries, inWorldTime(s.clock, delivery.NewReconciler(healthAPI{s}, nil, s.hostDIDs, s.clock).Reconcile))
}

func (s *site) hostDIDs() (dids []string) {
	for _, h := range s.centers {
		dids = append(dids, h.pds.did)
	}
	return dids
}

func (s *site) enqueueHealth() {
	for name := range s.contracts.items {
		if s.hasChecks {
			s.checks.enqueue(framework.ContractKey{Name: name})
			s.deliveries.enqueue(framework.ContractKey{Name: name})
		}
	}
}

func (s *site) passes(c *contract) bool {
	g, err := s.login(c)
	return err == nil && g.serves() && !g.sick
}

// pollChecks lets the monitors notice what has changed, and reports whether they have. Otherwise the
// statuses are current, so it checks the invariants.
func (c *chain) pollChecks() (changed bool) {
	for _, s := range c.sites {
		if !s.hasChecks || s.checks.stopped {
			continue
		}
		for name, passed := range s.passed {
			if cc := s.contracts.items[name]; cc != nil && s.passes(cc) != passed {
				s.passed[name], changed = !passed, true
				s.checks.enqueue(framework.ContractKey{Name: name})
			}
		}
		if !changed {
			s.checkHealth()
		}
	}
	return changed
}

// monitor implements check.Monitor for one check without a threshold.
type monitor struct {
	*site
	cc *contract
}

func (m monitor) Results() (checks, ports []check.Result) {
	if m.passed[m.cc.Name] = m.passes(m.cc); m.passed[m.cc.Name] {
		return []check.Result{{Verdict: check.Passing}}[:len(m.cc.Spec.Checks)], nil
	}
	return []check.Result{{Verdict: check.Failing, Failure: "refused"}}[:len(m.cc.Spec.Checks)], nil
}

func (m monitor) Stop() { delete(m.passed, m.cc.Name) }

// healthAPI implements check.Environment and delivery.Environment.
type healthAPI struct{ *site }

func (a healthAPI) Contract(k framework.ContractKey) *contract { return a.contracts.items[k.Name] }

func (a healthAPI) Deployment(c *contract) *lifecycle.Deployment {
	if v := a.views[c.Labels[v1alpha1.LabelName]]; v != nil && v.Owns(c) {
		return v.Deployment
	}
	return nil
}

func (a healthAPI) Guests(d *lifecycle.Deployment) []*contract {
	return controllerCache(a).ContractsOf(d.UID)
}

// UpdateStatus replaces the real time of each new transition with the simulated time.
func (a healthAPI) UpdateStatus(ctx context.Context, c *contract) error {
	stored := cmp.Or(a.contracts.items[c.Name], c)
	for i := range c.Status.Conditions {
		is := &c.Status.Conditions[i]
		if was := meta.FindStatusCondition(stored.Status.Conditions, is.Type); was == nil || !was.LastTransitionTime.Equal(&is.LastTransitionTime) {
			is.LastTransitionTime = metav1.NewTime(a.clock.Now()).Rfc3339Copy()
		}
	}
	_, err := a.contracts.updateStatus(ctx, c)
	return err
}

func (a healthAPI) Borrow(_ context.Context, c *contract) (delivery.Agent, func(), error) {
	return agentSession{a.site, c}, func() {}, nil
}

// agentSession implements delivery.Agent.
type agentSession struct {
	*site
	cc *contract
}

func (s agentSession) Settings(ctx context.Context) (guest.Settings, error) {
	return s.Update(ctx, guest.Update{})
}

func (s agentSession) Update(ctx context.Context, u guest.Update) (guest.Settings, error) {
	return callWithResult(ctx, "update guest", func() (guest.Settings, error) {
		g, err := s.login(s.cc)
		if err != nil {
			return guest.Settings{}, fmt.Errorf("%w: %w", client.ErrUnreachable, err)
		}
		g.keys, g.table = ptr.Deref(u.Keys, g.keys), ptr.Deref(u.Table, g.table)
		return guest.Settings{Revision: "1", Keys: g.keys}, nil
	})
}

func (s agentSession) WritePeers(ctx context.Context, _ []byte) error {
	_, err := s.Settings(ctx)
	return err
}

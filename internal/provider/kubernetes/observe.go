package kubernetes

import (
	"context"
	"errors"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Observe implements provider.Provider.
func (p *Provider) Observe(ctx context.Context, r provider.Ref) (*provider.Observed, error) {
	anchor, l, err := p.read(ctx, r)
	if err != nil {
		return nil, err
	}
	if anchor == nil || l.Ref != r { // Apply reports a ledger that belongs to another deployment.
		return &provider.Observed{}, nil
	}
	o := &provider.Observed{Ledger: &l.Ledger}
	if l.Plan == nil || l.Deleting {
		return o, nil
	}
	s, err := p.listObjects(ctx, l)
	if err != nil {
		return nil, err
	}
	for name, m := range s.machines {
		var failed error
		if message := failure(m); message != "" {
			failed = errors.New(message)
		}
		p.failures.Report(ctx, failed, "KubeVirt reports a failure", name, "machine", name)
	}
	for i := range l.Plan.Guests {
		o.Guests = append(o.Guests, *p.observeGuest(s, &l.Ledger, &l.Plan.Guests[i]))
	}
	return o, nil
}

// observeGuest derives the status of a guest from its objects.
func (p *Provider) observeGuest(s *observedObjects, l *provider.Ledger, planned *provider.PlannedGuest) *provider.Guest {
	name := objectName(l, planned)
	out := &provider.Guest{GuestStatus: v1alpha1.GuestStatus{
		Name: planned.Name, Workload: planned.Workload, Replica: planned.Replica, Phase: v1alpha1.GuestStarting,
		Endpoints: p.endpoints(s.services[name], planned),
	}}
	if existing := s.secrets[name]; existing != nil {
		out.SSHHostKeys = []string{existing.Annotations[annotationHostKey]}
	}
	existing, made := s.runOf(name), s.services[name] != nil
	switch {
	case existing != nil && existing.end != nil && existing.boot == l.Boot:
		out.Phase, out.Reason = l.PoweredOff()
		out.ExitCode = existing.end.ExitCode
	case (made || l.KeptDisk != "") && lost(s.claims[name]):
		out.Phase, out.Reason, out.DiskLost = v1alpha1.GuestLost, provider.CodeDiskLost, true
	case existing == nil && l.Plan.Power.Off():
		out.Phase, out.Reason = v1alpha1.GuestStopped, l.Plan.Power.Reason()
	case existing == nil:
		out.Down = true
		if made && s.pods[name] == nil {
			out.Phase, out.Reason = v1alpha1.GuestLost, "Stopped"
		}
	case existing.deleting, existing.ending, l.Plan.Power.Off(), existing.boot != l.Boot: // A new run cannot start until this one is deleted.
		out.Phase, out.Reason = v1alpha1.GuestLost, "Stopping"
	case existing.finished:
		out.Phase, out.Reason, out.Down, out.NotBefore = v1alpha1.GuestLost, provider.StopReason(existing.short), true, existing.notBefore()
	case existing.sshReady && len(out.Endpoints) > 0 && len(out.SSHHostKeys) > 0:
		out.Phase = v1alpha1.GuestRunning
	default:
		out.Reason = existing.blockedReason
	}
	return out
}

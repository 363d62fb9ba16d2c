package kubernetes

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Apply implements provider.Provider.
func (p *Provider) Apply(ctx context.Context, d *provider.Deployment, plan *provider.Plan, token int64) error {
	o, err := p.admit(ctx, d.Ref, token, func(l *ledger) error {
		if err := l.BeginApply(d, plan); err != nil {
			return err
		}
		if err := p.dropPrecaution(ctx, l, plan); err != nil {
			return err
		}
		l.Machines = l.Machines || p.wantsMachines(plan)
		return l.SetPlan(d.Generation, plan)
	})
	if err != nil {
		return err
	}
	return o.end(ctx, o.apply(ctx))
}

// dropPrecaution clears StopOnPowerOff in the ledger of an undeleted guest, unless the new plan
// sets that field. An undelete sets the field as a precaution. The field also stays set if the
// guest may already have powered itself off. Otherwise that power-off would end the guest.
func (p *Provider) dropPrecaution(ctx context.Context, l *ledger, plan *provider.Plan) error {
	if !l.DropsPrecaution(plan) {
		return nil
	}
	s, err := p.listObjects(ctx, l)
	if err != nil {
		return err
	}
	if run := s.runOf(objectName(&l.Ledger, &plan.Guests[0])); run == nil || run.end == nil && !run.finished {
		l.StopOnPowerOff = false
	}
	return nil
}

// apply makes the cluster's objects match the ledger's plan.
func (o *operation) apply(ctx context.Context) error {
	if err := o.plan(); err != nil {
		return err
	}
	if err := o.takeOver(ctx); err != nil {
		return err
	}
	if err := o.writeEnds(ctx); err != nil {
		return err
	}
	if err := o.checkSecrets(ctx); err != nil {
		return err
	}
	if err := o.isolate(ctx, o.ledger.Ref); err != nil {
		return err
	}
	s, err := o.remove(ctx, o.keep)
	if err != nil {
		return err
	}
	for i := range o.ledger.Plan.Guests {
		g := &o.ledger.Plan.Guests[i]
		if err := o.ensure(ctx, s, objectName(&o.ledger.Ledger, g)); err != nil {
			return fmt.Errorf("guest %s: %w", g.Name, err)
		}
	}
	o.ledger.Applied = true
	return nil
}

// keep reports whether an object should remain. An object remains if it belongs to a planned guest,
// unless it is a pod or a machine that has to be stopped or restarted.
func (o *operation) keep(s *observedObjects, obj object) bool {
	start := o.starts[obj.GetName()]
	switch {
	case start == nil:
		return false
	case obj.kind == pods && isMachine(obj): // This pod writes the disk once. If the image changes first, the pod is replaced.
		pod := s.pods[obj.GetName()]
		return pod.Status.Phase == corev1.PodSucceeded || pod.Spec.Containers[0].Image == o.image(start.guest) && start.keepsRun(podRun(pod), o.config.Clock.Now())
	case (obj.kind == pods || obj.kind == machines) && (o.ledger.Plan.Power.Off() || newRun(obj).boot != o.ledger.Boot):
		return false
	case obj.kind == machines && poweredOff(s.machines[obj.GetName()], s.launchers[obj.GetUID()]) && !slices.Contains(o.silent, obj.GetUID()):
		return true // If the machine stopped during this call, the next call reads its console.
	case obj.kind == pods || obj.kind == machines:
		run := s.runOf(obj.GetName())
		return run == nil || start.keepsRun(run, o.config.Clock.Now())
	}
	return true
}

// Delete implements provider.Provider.
func (p *Provider) Delete(ctx context.Context, r provider.Ref, token int64) error {
	return p.endGuests(ctx, r, token, func(l *ledger) error {
		l.BeginDelete()
		l.Plan = nil
		return nil
	})
}

// endGuests deletes the guests of a deployment. It first calls the function decide, which chooses
// whether to keep a disk and records the choice in the ledger. If an earlier provider call has
// already begun the deletion, decide is not called.
func (p *Provider) endGuests(ctx context.Context, r provider.Ref, token int64, decide func(*ledger) error) error {
	o, err := p.admit(ctx, r, token, func(l *ledger) error {
		if l.Deleting {
			return nil
		}
		if l.Undeleting() {
			if err := p.fenceUndelete(ctx, l); err != nil {
				return err
			}
		}
		return decide(l)
	})
	if err != nil {
		return err
	}
	return o.end(ctx, o.deleteAll(ctx))
}

// deleteAll deletes all objects of the guests, and then deletes the root ConfigMaps that own them.
// A stale provider call may still create an object afterwards. The owner of that object is a
// deleted root, so the cluster's garbage collector removes the object.
func (o *operation) deleteAll(ctx context.Context) error {
	if disk := o.ledger.Entry(o.config.Clock.Now()); disk != nil {
		if err := o.keepDisk(ctx, disk); err != nil {
			return err
		}
	}
	if _, err := o.remove(ctx, func(*observedObjects, object) bool { return false }); err != nil {
		return err
	}
	if err := o.removeRoots(ctx); err != nil {
		return err
	}
	o.ledger.Roots, o.ledger.Deleted = nil, true
	if !o.ledger.HoldsPlan {
		o.ledger.Plan = nil
	}
	return nil
}

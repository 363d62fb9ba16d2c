package rescue

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
)

// lastLook is the time for each guest's result after other guests have used up the timeout.
const lastLook = 5 * time.Second

// Apply imports the keys, and runs the steps of the plan. If a step for one Infra fails, it skips that Infra's remaining
// steps, and Await returns the error. After any other failure, it stops.
func (p *Plan) Apply(ctx context.Context) error {
	if err := p.importKeys(ctx); err != nil {
		return err
	}
	p.failed = map[string]error{}
	for _, step := range p.Steps {
		var err error
		switch {
		case p.failed[step.Name] != nil:
			continue
		case step.Action == recoverplan.CreateSecret:
			err = p.rescue.Installation.CreateSecret(ctx, p.stored[step.Ref].secret, false)
		default:
			err = p.rescue.Installation.Run(ctx, step, p.rescue.From)
		}
		if err != nil && (step.Name == "" || ctx.Err() != nil) {
			return err
		}
		p.failed[step.Name] = err
	}
	return p.settleKeys(ctx)
}

// Started reports whether a contract has a guest or a request after Apply.
func (p *Plan) Started(ref recoverplan.Ref) bool {
	return p.failed[ref.Name] == nil && slices.ContainsFunc(p.Items, func(item recoverplan.Item) bool { return item.Ref == ref && item.State.Recovered() })
}

// Await returns nil once a contract is back as the plan has described it.
func (p *Plan) Await(ctx context.Context, item *recoverplan.Item, deadline time.Time) error {
	if !item.State.Recovered() {
		return errors.New("see the plan above")
	}
	if err := p.failed[item.Name]; err != nil {
		return err
	}
	if item.Incomplete {
		return errors.New(p.describeIncomplete(item))
	}
	ctx, cancel := context.WithTimeout(ctx, max(time.Until(deadline), lastLook))
	defer cancel()
	restored, err := p.rescue.Installation.Await(ctx, item.Ref)
	if report := p.report(item.Ref); err == nil && item.State.NewGuest() && item.HasData() && report != nil && restored != report.Backup.ID {
		return fmt.Errorf("it runs with backup %.8s instead of %.8s, because the storage has changed since the plan; "+
			"check that the earlier installation is off, and see kubectl infra backups %s", restored, report.Backup.ID, Name(item))
	}
	return err
}

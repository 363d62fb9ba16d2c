package kubectlinfra

import (
	"context"
	"fmt"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// maxPlanLines limits each list of a plan, which comes from the guest.
const maxPlanLines = 200

func planLine(text string) string { return printable.Line(printable.Truncate(text, 1000)) }

// review shows a plan, and returns an error if the update must not happen.
func (r *deployRun) review(ctx context.Context, plan *project.Plan) error {
	r.steps.show("")
	replacements := project.Discarded(r.update.Rollout.Files.Replacements())
	if len(plan.Changes)+len(replacements) == 0 {
		fmt.Fprintln(r.hints(), "Plan: no container is recreated")
	} else {
		fmt.Fprintln(r.hints(), "Plan:")
	}
	for i := range replacements {
		fmt.Fprintln(r.hints(), "  replace  the data of", replacements[i].Target.Describe())
	}
	for _, change := range plan.Changes[:min(len(plan.Changes), maxPlanLines)] {
		fmt.Fprintln(r.hints(), " ", planLine(describeChange(change)))
	}
	for _, detail := range plan.Details[:min(len(plan.Details), maxPlanLines)] {
		fmt.Fprintln(r.hints(), " ", planLine(detail))
	}
	for _, warnings := range [][]string{plan.Warnings, plan.LeftBehind} {
		for _, warning := range warnings[:min(len(warnings), maxPlanLines)] {
			r.warn("%s", planLine(warning))
		}
	}
	return r.checkout.Review(ctx, plan)
}

func describeChange(c project.Change) string {
	var reasons []string
	switch {
	case c.OldImage != "":
		reasons = append(reasons, "image "+c.OldImage+" -> "+c.NewImage)
	case c.NewImage != "":
		reasons = append(reasons, "image "+c.NewImage)
	case c.Crashed:
		reasons = append(reasons, "its container has crashed")
	case c.Dependency != "":
		reasons = append(reasons, "depends on "+c.Dependency)
	}
	for _, list := range []struct {
		title string
		names []string
	}{{"variables ", c.Variables}, {"attributes ", c.Attributes}, {"files ", c.Files}} {
		if len(list.names) > 0 {
			reasons = append(reasons, list.title+strings.Join(list.names, ", "))
		}
	}
	return strings.TrimSuffix(fmt.Sprintf("%-8s %s: %s", c.Action, c.Service, strings.Join(reasons, "; ")), ": ")
}

package main

import (
	"cmp"
	"fmt"
	"strings"

	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/util/units"
)

const conditionsIntro = `# Conditions of a guest

This table says what each condition of a ComputeContract means for a running guest. For each column, the first matching row that has a value applies.
The exception is failed user data, which always decides the health, because only a new guest ends it.

- *Ready* names the objects whose condition Ready becomes False: only the deployment, or both it and the ComputeContract. A stop that you have requested changes only the state.
- *Health* is the condition, Reconciling or Stalled, for which Helm and Flux wait.
- *State* is what ` + "`kubectl infra list`" + ` shows, unless the guest is being moved or its host has given notice.
- *Problem* is what [` + "`kubectl infra status`" + `](../health.md) shows, under the name of the condition's reason. It shows at most one problem of each group. [Checks](../health.md#results-of-checks) says when ChecksPending is a problem.

| Condition | Written by | Ready | Health | State | Problem | Remedy |
|---|---|---|---|---|---|---|
`

func conditionReference() string {
	var page strings.Builder
	page.WriteString(conditionsIntro)
	for i := range fault.Rules {
		r := &fault.Rules[i]
		if r.Group == "" && r.Health == "" && r.State == "" {
			continue
		}
		fmt.Fprintf(&page, "| %s |\n", strings.Join([]string{selection(&r.When), r.Owner, readiness(r), r.Health, string(r.State), strings.TrimPrefix(r.Names+": "+problem(r), ": "), remedy(r)}, " | "))
	}
	page.WriteString(causesIntro)
	for _, c := range fault.Causes {
		rule := &fault.Rule{Problem: c.Problem}
		name := strings.TrimSuffix(cmp.Or(c.Names, c.Name)+": "+string(c.Severity), c.Name+": ")
		fmt.Fprintf(&page, "| %s |\n", strings.Join([]string{c.Name, c.Sentence, courses[c.Course], name, remedy(rule)}, " | "))
	}
	return page.String()
}

const causesIntro = `
## Causes

A contract whose [verdict](../manifests.md#verdicts) is not Reached has a cause in its entry of ` + "`status.states`" + `. The cause can also be a reason from the table above.
*Commands* says what ` + "`create`, `move`" + ` and the like do while the verdict is Waiting. They always fail if it is Failed.

| Cause | Start of the message | Commands | Problem | Remedy |
|---|---|---|---|---|
`

var courses = map[fault.Course]string{fault.MayPass: "Show it", fault.Normal: "Show the step", fault.NeedsUser: "Fail after 5 s", fault.Final: "Fail at once"}

func selection(w *fault.When) string {
	text := strings.TrimSuffix(w.Condition+"="+string(w.Status), "=")
	switch {
	case w.Reason != "":
		return text + ", reason " + w.Reason
	case len(w.Except) > 3:
		return text + ", except in normal operation"
	case len(w.Except) > 0:
		return text + ", except " + strings.Join(w.Except, ", ")
	}
	return text
}

func readiness(r *fault.Rule) string {
	switch {
	case !r.Unready:
		return ""
	case r.DeploymentOnly:
		return "Deployment"
	}
	return "Both"
}

func problem(r *fault.Rule) string {
	switch {
	case r.Group == "":
		return ""
	case r.For > 0:
		return fmt.Sprintf("%s for %s (%s)", r.Severity, units.FormatDuration(r.For), r.Group)
	case r.After > 0:
		return fmt.Sprintf("%s after %s (%s)", r.Severity, units.FormatDuration(r.After), r.Group)
	}
	return fmt.Sprintf("%s (%s)", r.Severity, r.Group)
}

func remedy(r *fault.Rule) string {
	if r.Command == "" {
		return r.Remedy
	}
	if r.Replaces {
		return r.Remedy + ": `kubectl infra " + r.Command + "`. Then replace the guest"
	}
	return r.Remedy + ": `kubectl infra " + r.Command + "`"
}

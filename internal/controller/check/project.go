package check

import (
	"context"
	"errors"
	"slices"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// isProjectCheck reports whether `kubectl infra deploy` has declared a check.
func isProjectCheck(check v1alpha1.Check) bool {
	return check.Exec != nil && slices.Equal(check.Exec.Command, []string{project.Program, "check"})
}

// projectGuest runs the check of a Compose project, and passes its report on.
type projectGuest struct {
	Guest
	receive func(*projectreport.Report)
}

// ExitCode returns the runner's findings as its error. Their only text from the guest is the validated names of services.
func (g projectGuest) ExitCode(ctx context.Context, _ []string) (int, error) {
	code, report, err := g.CheckProject(ctx)
	if report == nil {
		return code, err
	}
	if g.receive(report); code != 0 && len(report.Findings) > 0 {
		return code, errors.New(report.Findings.String())
	}
	return code, nil
}

// mayBeBooting reports whether a project that had not failed has not passed since a gap, such as a power cut. Its services
// then have as much time as after a restart. A monitor that a request has started follows the previous one without a gap.
func mayBeBooting(c *v1alpha1.ComputeContract, results []Result, requested bool) bool {
	return compute.Reason(c, v1alpha1.ConditionHealthy) != v1alpha1.ReasonCheckFailed &&
		slices.ContainsFunc(results, func(r Result) bool { return r.Gap == ConnectionLost || r.Gap == MonitorStarted && !requested })
}

// updateFails reports whether the runner has already given an update all the time that it gets to start.
func updateFails(results []Result) bool {
	return slices.ContainsFunc(results, func(r Result) bool { return r.Project != nil && r.Project.UpdateFails })
}

// reportProject applies the report among the results of the checks. Until there is one, the stored conditions stay.
func (r *Reconciler) reportProject(m *memory, c *v1alpha1.ComputeContract, results []Result) {
	i := slices.IndexFunc(c.Spec.Checks, isProjectCheck)
	if i < 0 {
		compute.ApplyProjectReport(c, &projectreport.Report{})
		return
	}
	report := results[i].Project
	if report == nil {
		return
	}
	compute.ApplyProjectReport(c, report)
	// A backup can begin before the end of an update and finish after it, so its time matters only after a restart.
	if report.UpdatedAt.After(m.updatedAt) && r.Updated != nil && (m.reported || report.UpdatedAt.After(compute.LastBackup(c))) {
		r.Updated(c)
	}
	if m.reported = true; !report.UpdatedAt.IsZero() {
		m.updatedAt = report.UpdatedAt
	}
}

package problem

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestProjectsReportGivesProblemsAndNotes(t *testing.T) {
	w, _, cc := runningGuest()
	summary := func(list []Problem) string {
		var text strings.Builder
		for _, p := range list {
			fmt.Fprint(&text, p.Severity, " ", p.Reason, " ", p.Command[0])
		}
		return text.String()
	}
	for _, c := range []struct {
		report        projectreport.Report
		after         time.Duration
		problem, note string
	}{
		{report: projectreport.Report{Update: projectreport.Watching}, note: "note UpdateUnconfirmed deploy"},
		{report: projectreport.Report{Update: projectreport.Watching}, after: time.Hour, problem: "warning UpdateUnconfirmed deploy"},
		{report: projectreport.Report{Update: projectreport.RolledBack, Skipped: []string{"db"}}, problem: "warning UpdateRolledBack exec", note: "note ImagesSkipped deploy"},
		{report: projectreport.Report{Update: projectreport.RollbackFailed}, problem: "critical RollbackFailed compose"},
		{report: projectreport.Report{Update: projectreport.Failed}, problem: "critical UpdateFailed compose"},
		{report: projectreport.Report{PullFailed: true}, problem: "warning PullFailed deploy"},
		{report: projectreport.Report{Newer: []string{"db"}}, note: "note NewerImages deploy"},
		{report: projectreport.Report{RestartRequired: true}, note: "note RestartRequired restart"},
	} {
		compute.ApplyProjectReport(cc, &c.report)
		at := time.Now().Add(c.after)
		require.Equal(t, c.problem, summary(List(w, at)))
		require.Equal(t, c.note, summary(Notes(w, at)))
	}
}

func TestFailedCheckSuggestsNoRollbackThatCannotWork(t *testing.T) {
	for _, c := range []struct {
		report projectreport.Report
		remedy string
	}{
		{projectreport.Report{}, "deploy --rollback$"},
		{projectreport.Report{Update: projectreport.RolledBack}, "^See what fails"},
		{projectreport.Report{Update: projectreport.RollbackFailed}, "infra restore.* discards all later writes$"},
		{projectreport.Report{Update: projectreport.Failed}, "deploy a correction$"},
	} {
		w, infra, cc := runningGuest()
		infra.Labels = map[string]string{view.LabelProject: "true"}
		addCheck(cc)
		cc.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionHealthy, Status: isFalse, Reason: v1alpha1.ReasonCheckFailed}}
		compute.ApplyProjectReport(cc, &c.report)
		remedies := map[string]string{}
		for _, p := range List(w, time.Now()) {
			remedies[p.Reason] = p.Remedy
		}
		require.Regexp(t, c.remedy, remedies[v1alpha1.ReasonCheckFailed], c.report.Update)
	}
}

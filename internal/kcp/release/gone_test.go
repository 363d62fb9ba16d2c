package release

import (
	"errors"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// TestCheckGone checks the rules that decide whether a workspace is gone. Every deployment must
// have the condition WorkspaceBound=False, but other kinds may lack the condition. At least one
// object must have WorkspaceBound=False, and no object may have WorkspaceBound=True.
func TestCheckGone(t *testing.T) {
	t.Parallel()
	withBound := func(is metav1.ConditionStatus) (i item) {
		if is != "" {
			i.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionWorkspaceBound, Status: is}}
		}
		return i
	}
	const gone, stillBound = metav1.ConditionFalse, metav1.ConditionTrue
	deleting := withBound("")
	deleting.DeletionTimestamp = &metav1.Time{}
	begun := withBound("")
	begun.Annotations = map[string]string{v1alpha1.AnnotationReleasing: "true"}
	for name, c := range map[string]struct {
		has           objects
		refused, back bool
	}{
		"deployment gone":                        {objects{infras: {withBound(gone)}}, false, false},
		"one of two deployments gone":            {objects{infras: {withBound(gone)}, ephemerals: {withBound("")}}, true, false},
		"one deployment gone, one being deleted": {objects{infras: {withBound(gone)}, ephemerals: {deleting}}, false, false},
		"deployment gone, repository unmarked":   {objects{infras: {withBound(gone)}, repos: {withBound("")}}, false, false},
		"deployment gone, repository bound":      {objects{infras: {withBound(gone)}, repos: {withBound(stillBound)}}, true, true},
		"only a repository, gone":                {objects{repos: {withBound(gone)}}, false, false},
		"only collections, one gone":             {objects{collections: {withBound("")}, ephemeralCs: {withBound(gone)}}, false, false},
		"repository gone, deployment unmarked":   {objects{repos: {withBound(gone)}, infras: {withBound("")}}, true, false},
		"all unmarked":                           {objects{repos: {withBound("")}, contracts: {withBound("")}}, true, false},
		"contract gone, repository unmarked":     {objects{repos: {withBound("")}, contracts: {withBound(gone)}}, false, false},
		"deployment gone, contract unmarked":     {objects{infras: {withBound(gone)}, contracts: {withBound("")}}, false, false},
		"deployment gone, contract bound":        {objects{infras: {withBound(gone)}, contracts: {withBound(stillBound)}}, true, true},
		"a release that was interrupted":         {objects{repos: {begun}}, false, false},
		"bound again":                            {objects{ephemerals: {withBound(stillBound)}}, true, true},
	} {
		r := &run{}
		if err := r.checkGone(c.has); (err != nil) != c.refused || err != nil && !errors.Is(err, ErrNotGone) {
			t.Errorf("%s: checkGone = %v, want ErrNotGone: %t", name, err, c.refused)
		}
		if err := r.checkStillGone(c.has); (err != nil) != c.back || err != nil && !errors.Is(err, ErrNotGone) {
			t.Errorf("%s: checkStillGone = %v, want ErrNotGone: %t", name, err, c.back)
		}
		r.Force = true
		if err := errors.Join(r.checkGone(c.has), r.checkStillGone(c.has)); err != nil {
			t.Errorf("%s: got %v with Force, want no error", name, err)
		}
	}
}

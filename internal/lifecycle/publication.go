package lifecycle

import (
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// notePublication marks a guest that was requested for a private deployment, once the user has published its scripts. An
// abort can then put them back without making the deployment private.
func (s step) notePublication(r *result) {
	cc := r.current
	if s.Deployment.Status.Record == nil || !s.keepsGuest(r) || !editable(cc) || compute.ScriptsPublished(cc, true) {
		return
	}
	c := s.Deployment.contract(s.name)
	hasScripts := cc.Spec.UserData != "" || cc.Spec.Prepare != ""
	if hasScripts && cc.Spec.UserData == c.UserData && cc.Spec.Prepare == c.Data.Script() {
		r.edit(cc).Annotations[model.AnnotationScriptsPublished] = "true"
	}
}

// asPrevious returns what an abort requires to request a guest like the current one again.
func (s step) asPrevious() *v1alpha1.PreviousGuest {
	previous := compute.AsPrevious(s.current, s.Deployment.contract(s.name))
	previous.ScriptsPublished = compute.ScriptsPublished(s.current, s.Deployment.Status.Record != nil)
	return previous
}

package guestdata

import (
	"fmt"
	"strings"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// privateScripts returns the scripts of an old guest that an abort puts back into its contract, unless a record has had them.
func privateScripts(p *client.GuestPair, edited *v1alpha1.Contract, published bool) (scripts []string) {
	if published {
		return nil
	}
	if script := edited.UserData; script != "" && script != p.Spec.UserData {
		scripts = append(scripts, script)
	}
	if script := edited.Data.Script(); script != "" && script != p.Spec.Data.Script() {
		scripts = append(scripts, script)
	}
	return scripts
}

// unpublishes returns a sentence to append to a confirmation if an abort makes the deployment private, and otherwise "".
func unpublishes(p *client.GuestPair, privateScripts []string) string {
	if len(privateScripts) == 0 || p.Deployment.Spec.Record == nil {
		return ""
	}
	return fmt.Sprintf(" The old guest's script was never published, so %s becomes private again.", p.Deployment.Describe())
}

// warnReverted names what an abort has changed in the deployment of p.
func warnReverted(o *client.DataOptions, p *client.GuestPair, result *client.DataResult, fields []string) {
	if len(fields) > 0 {
		o.Warn("reverted " + strings.Join(fields, ", ") + " to the values of the old guest; if you have a manifest, revert it too")
	}
	if p.Deployment.Spec.Record != nil && result.Deployment.Spec.Record == nil {
		o.Warn(p.Deployment.Describe() + " is private again, because the old guest's script was never published")
	}
}

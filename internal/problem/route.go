package problem

import (
	"fmt"

	"socialweb.computer/infra-apiserver/internal/client"
)

// ofRoutes returns a problem for the first route whose host another deployment has taken, or nil.
func (w *Workspace) ofRoutes(d *client.Deployment, s Subject) *Problem {
	for _, r := range d.Spec.Routes {
		if rival := d.HostRival(r.Host, w.Deployments); rival != nil {
			return &Problem{
				Subject: s, Reason: ReasonHostTaken, Severity: Warning, Since: d.Status.RoutedSince[r.Host].Time,
				Message: fmt.Sprintf("%s already uses the host %s, so this deployment's route receives no requests", rival.Describe(), r.Host),
				Remedy:  "Choose another host, or remove the route", Command: s.command("expose NAME --host " + r.Host + " --remove"),
			}
		}
	}
	return nil
}

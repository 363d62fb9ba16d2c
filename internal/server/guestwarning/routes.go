package guestwarning

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/warning"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// SharedHosts adds a warning for each new route whose host another deployment uses, as happens if a
// user copies a manifest. It reads the cache, so that it works during a PDS outage. The argument old
// is nil for a create request.
func (w Warner) SharedHosts(ctx context.Context, obj, old runtime.Object) {
	has := func(d *deployment, host string) bool {
		return d != nil && slices.ContainsFunc(d.spec.Routes, func(r socialweb.Route) bool { return r.Host == host })
	}
	now, was := deploymentOf(obj), deploymentOf(old)
	added := slices.DeleteFunc(slices.Clone(now.spec.Routes), func(r socialweb.Route) bool { return has(was, r.Host) })
	if len(added) == 0 {
		return
	}
	for _, kind := range []string{kindInfra, kindEphemeralInfra} {
		list, err := w.Resources[resourceOf[kind]].(rest.Lister).List(ctx, &internalversion.ListOptions{ResourceVersion: "0"})
		if err != nil {
			continue
		}
		items, _ := meta.ExtractList(list) // A lister returns a list.
		for _, item := range items {
			for _, r := range added {
				if other := deploymentOf(item); has(other, r.Host) && (other.kind != now.kind || other.Name != now.Name) {
					warning.AddWarning(ctx, "", fmt.Sprintf("spec.routes: %s %q already uses the host %s, so this route receives no requests: choose another host, or remove one of the routes", kind, other.Name, r.Host))
				}
			}
		}
	}
}

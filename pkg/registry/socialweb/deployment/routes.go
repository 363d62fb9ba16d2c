package deployment

import (
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// trackHosts updates status.routedSince, which decides between two routes with the same host. The
// creation time cannot decide that, because a record can set it and an old deployment can gain a route.
func trackHosts(status *socialweb.InfraStatus, routes, oldRoutes []socialweb.Route) {
	since := map[string]metav1.MicroTime{}
	for _, route := range routes {
		if !slices.ContainsFunc(oldRoutes, func(old socialweb.Route) bool { return old.Host == route.Host }) {
			since[route.Host] = metav1.NewMicroTime(time.Now().Truncate(time.Microsecond))
		} else if known, ok := status.RoutedSince[route.Host]; ok {
			since[route.Host] = known
		}
	}
	if status.RoutedSince = since; len(since) == 0 {
		status.RoutedSince = nil
	}
}

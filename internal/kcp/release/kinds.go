package release

import (
	"context"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// These are the resources that a release deletes from a workspace.
const (
	infras      = "infras"
	ephemerals  = "ephemeralinfras"
	collections = "infracollections"
	ephemeralCs = "ephemeralinfracollections"
	contracts   = "computecontracts"
	repos       = "atprotorepos"
)

// Resources lists all resources that a release deletes, in the order in which tables show them as
// columns.
var Resources = []string{infras, ephemerals, collections, ephemeralCs, contracts, repos}

// withBoundCondition lists the resources that can have the WorkspaceBound condition. The controller
// sets it on deployments and ComputeContracts. The server sets it on AtprotoRepos and collections,
// if the server is configured to poll kcp.
var withBoundCondition = []string{infras, ephemerals, collections, ephemeralCs, contracts, repos}

// objects holds a workspace's objects by resource.
type objects map[string][]item

// read returns the current objects of a workspace, even during a PDS outage. It first lists the
// AtprotoRepos, which are stored only in etcd, to get a current resourceVersion. It then lists the
// other resources at that resourceVersion, which needs no PDS. If the server does not serve
// ComputeContracts, the result contains none.
func (s *Server) read(ctx context.Context, workspace string) (objects, error) {
	out := objects{}
	all, now, err := s.list(ctx, workspace, repos, "")
	if err != nil {
		return nil, err
	}
	out[repos] = all
	for _, r := range Resources {
		if r == repos {
			continue
		}
		all, _, err := s.list(ctx, workspace, r, now)
		if apierrors.IsNotFound(err) && r == contracts {
			continue
		}
		if err != nil {
			return nil, err
		}
		out[r] = all
	}
	return out, nil
}

// each calls f for each object of the resources.
func (o objects) each(f func(resource string, i *item), of ...string) {
	for _, r := range of {
		for n := range o[r] {
			f(r, &o[r][n])
		}
	}
}

// count returns the total number of objects of the given resources.
func (o objects) count(of ...string) (n int) {
	for _, r := range of {
		n += len(o[r])
	}
	return n
}

// String returns the number of objects of each resource.
func (o objects) String() string {
	var parts []string
	for _, r := range Resources {
		if n := len(o[r]); n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, r))
		}
	}
	if len(parts) == 0 {
		return "no objects"
	}
	return strings.Join(parts, ", ")
}

// title returns an object's name in kubectl's kind/name format.
func title(resource string, o *item) string { return strings.TrimSuffix(resource, "s") + "/" + o.Name }

// bound returns the status of an object's WorkspaceBound condition, or "" if it has no such
// condition.
func bound(o *item) metav1.ConditionStatus {
	if c := meta.FindStatusCondition(o.Status.Conditions, v1alpha1.ConditionWorkspaceBound); c != nil {
		return c.Status
	}
	return ""
}

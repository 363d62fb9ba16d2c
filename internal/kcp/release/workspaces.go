package release

import (
	"context"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/kcp/export"
)

// Workspace summarizes the objects that a server stores for one workspace.
type Workspace struct {
	// Name is the name of the workspace.
	Name string
	// Reporting counts the objects that are expected to have a WorkspaceBound condition. It
	// includes all Infras and EphemeralInfras, and any other object that actually has the
	// condition. Flagged counts the objects on which that condition is False.
	Reporting, Flagged int
	// Objects is the number of objects of each resource.
	Objects map[string]int
	// Orphans are the names of the AtprotoRepos that report orphans.
	Orphans []string
	// Obstacles is empty unless the workspace is gone, or its release has begun.
	Obstacles []Obstacle
}

// Gone reports whether the workspace is marked as gone. At least one object must be counted in
// Reporting, and all such objects must have WorkspaceBound=False.
func (w *Workspace) Gone() bool { return w.Reporting > 0 && w.Flagged == w.Reporting }

// Workspaces returns every workspace that has objects, sorted by name.
func (s *Server) Workspaces(ctx context.Context) ([]Workspace, error) {
	all, err := s.read(ctx, allWorkspaces)
	if err != nil {
		return nil, err
	}
	by, objectsOf := map[string]*Workspace{}, map[string]objects{}
	all.each(func(resource string, o *item) {
		name := o.Annotations[export.ClusterAnnotation]
		if name == "" {
			name = defaultWorkspace
		}
		w := by[name]
		if w == nil {
			w = &Workspace{Name: name, Objects: map[string]int{}}
			by[name], objectsOf[name] = w, objects{}
		}
		objectsOf[name][resource] = append(objectsOf[name][resource], *o)
		w.Objects[resource]++
		if resource == repos && reportedOrphans(o) != "" {
			w.Orphans = append(w.Orphans, o.Name)
		}
		is := bound(o)
		if resource == infras || resource == ephemerals || is != "" {
			w.Reporting++
		}
		if is == metav1.ConditionFalse {
			w.Flagged++
		}
	}, Resources...)
	out := make([]Workspace, 0, len(by))
	for name, w := range by {
		if has := objectsOf[name]; w.Gone() || has.releaseBegun() {
			w.Obstacles = has.obstacles()
		}
		out = append(out, *w)
	}
	slices.SortFunc(out, func(a, b Workspace) int { return strings.Compare(a.Name, b.Name) })
	return out, nil
}

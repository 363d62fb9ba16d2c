package infra

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// observe collects the inputs of a decision about d. It fails if any read fails, so that no decision
// uses partial state.
func (r *reconciler) observe(ctx context.Context, k Key, d *lifecycle.Deployment) (*lifecycle.Observed, error) {
	w := r.workspace(k.Workspace)
	o := &lifecycle.Observed{Deployment: d, Now: r.clock.Now(), Workspace: w, Gate: r.gate(k, d, w), Found: map[string]*v1alpha1.ComputeContract{}, Replacements: map[string]*v1alpha1.ComputeContract{}}
	if r.awakeSince != nil {
		o.AwakeSince = r.awakeSince()
	}
	cached := r.cache.ContractsOf(d.UID)
	questions := lifecycle.Lookups(d, o.Gate)
	live, err := r.findMany(ctx, d, questions, cached)
	if err != nil {
		return nil, err
	}
	for _, q := range questions {
		cc := live[q.Name]
		if cc == nil {
			if cc, err = r.find(ctx, k.Workspace, q, cached); err != nil {
				return nil, err
			}
		}
		if q.Replacement {
			o.Replacements[q.Contract] = cc
			continue
		}
		o.Found[q.Contract] = cc
	}
	return o, r.findUnnamed(ctx, o, cached)
}

// listThreshold is the number of ComputeContracts at which one list replaces individual reads.
const listThreshold = 5

// findMany fetches a deployment's ComputeContracts with one list request if many of them were just
// created, and returns a map from name to object.
//
// A new ComputeContract cannot be taken from the cache. Its UID is not in the deployment's status
// yet, so a cached object of that name could be an earlier ComputeContract. If the result omits a
// ComputeContract, the caller must still read it individually.
func (r *reconciler) findMany(ctx context.Context, d *lifecycle.Deployment, questions []lifecycle.Lookup, cached []*v1alpha1.ComputeContract) (map[string]*v1alpha1.ComputeContract, error) {
	seen := make(map[string]bool, len(cached))
	for _, cc := range cached {
		seen[cc.Name] = true
	}
	n := 0
	for _, q := range questions {
		if q.UID == "" && seen[q.Name] {
			n++
		}
	}
	if n < listThreshold {
		return nil, nil
	}
	list, err := r.api.ContractsOf(ctx, d)
	if err != nil {
		return nil, fmt.Errorf("listing ComputeContracts: %w", err)
	}
	live := make(map[string]*v1alpha1.ComputeContract, len(list))
	for _, cc := range list {
		live[cc.Name] = cc
	}
	return live, nil
}

// find returns the ComputeContract that a lookup specifies. It uses the cache if the UID is known.
func (r *reconciler) find(ctx context.Context, workspace string, q lifecycle.Lookup, cached []*v1alpha1.ComputeContract) (*v1alpha1.ComputeContract, error) {
	if q.UID != "" && !q.Live {
		for _, cc := range cached {
			if cc.UID == q.UID {
				return cc, nil
			}
		}
	}
	cc, err := r.api.Contract(ctx, workspace, q.Name)
	if framework.IsGone(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("ComputeContract %s: %w", q.Name, err)
	}
	return cc, nil
}

// findUnnamed finds the ComputeContracts that the deployment owns but does not track in its status.
func (r *reconciler) findUnnamed(ctx context.Context, o *lifecycle.Observed, cached []*v1alpha1.ComputeContract) error {
	d := o.Deployment
	note := func(cc *v1alpha1.ComputeContract) {
		known := slices.ContainsFunc(o.Untracked, func(u *v1alpha1.ComputeContract) bool { return u.UID == cc.UID })
		if !known && d.Owns(cc) && !d.Tracks(cc) {
			o.Untracked = append(o.Untracked, cc)
		}
	}
	if lifecycle.NeedsList(d) {
		list, err := r.api.ContractsOf(ctx, d)
		if err != nil {
			return fmt.Errorf("listing ComputeContracts: %w", err)
		}
		for _, cc := range list {
			note(cc)
		}
		o.Listed = true
	}
	for _, cc := range cached {
		if d.Tracks(cc) {
			continue
		}
		// Read the live object, because the cache may still contain a ComputeContract that has been
		// deleted.
		live, err := r.find(ctx, framework.WorkspaceOf(d), lifecycle.Lookup{Name: cc.Name}, nil)
		if err != nil {
			return err
		}
		if live != nil {
			note(live)
		}
	}
	return nil
}

// gate decides whether a deployment may request guests.
func (r *reconciler) gate(k Key, d *lifecycle.Deployment, w lifecycle.Workspace) lifecycle.Verdict {
	if d.Spec.Record == nil {
		return lifecycle.Gate(d, w, nil, nil)
	}
	var collection *lifecycle.Collection
	if name := collectionOf(d); name != "" {
		if collection = r.cache.Collection(k.Kind, k.Workspace, name); collection == nil {
			collection = &lifecycle.Collection{Name: name}
		}
	}
	return lifecycle.Gate(d, w, r.cache.Repo(k.Workspace, d.Spec.Record.RepoRef.Name), collection)
}

// collectionOf returns the name of the collection that a deployment belongs to, or "". It prefers
// the owner reference to the label, because the label may contain a hash instead of the name.
func collectionOf(d *lifecycle.Deployment) string {
	label := d.Labels[v1alpha1.LabelCollection]
	if label == "" {
		return ""
	}
	if ref := metav1.GetControllerOfNoCopy(d); ref != nil && ref.Kind == d.Kind+"Collection" {
		return ref.Name
	}
	return label
}

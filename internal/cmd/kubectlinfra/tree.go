package kubectlinfra

import (
	"context"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// newTree returns `kubectl infra tree`.
func newTree(f *factory, s Streams) *cobra.Command {
	allowed := []*client.Kind{client.Infras, client.EphemeralInfras, client.InfraCollections, client.EphemeralInfraCollections}
	return &cobra.Command{
		Use:        "tree (NAME | TYPE/NAME)...",
		SuggestFor: []string{"info", "describe", "inspect"},
		Short:      "Show a deployment with its contracts, ComputeContracts and receipts",
		Long: "Show a deployment with its contracts, their ComputeContracts and the bidders' receipts, or show a collection " +
			"with the deployments that it serves.\n\n" +
			"Conditions that need attention are listed below the tree.",
		Example: "  # An Infra and an EphemeralInfra\n  kubectl infra tree web\n  kubectl infra tree einf/batch\n\n" +
			"  # A collection and its deployments\n  kubectl infra tree infcol/theirs",
		ValidArgsFunction: f.completeNames(0, allowed...),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usage(cmd, "required deployment not specified")
			}
			refs := make([]client.Reference, len(args))
			for i, arg := range args {
				var err error
				if refs[i], err = f.reference(arg, allowed...); err != nil {
					return err
				}
			}
			c, err := f.client()
			if err != nil {
				return err
			}
			contracts, err := f.contracts(c)
			if err != nil {
				return err
			}
			forest := &forest{client: c, contracts: contracts, now: s.Clock.Now()}
			for _, r := range refs {
				t, err := c.Resolve(cmd.Context(), r)
				if err != nil {
					return err
				}
				if err := forest.add(cmd.Context(), t); err != nil {
					return err
				}
			}
			return forest.print(s.Out)
		},
	}
}

// add reads an object and adds its tree to the forest.
func (f *forest) add(ctx context.Context, t client.Target) error {
	obj, err := f.client.Get(ctx, t)
	if err != nil {
		return err
	}
	if d := view.AsDeployment(obj); d != nil {
		if err := f.findContracts(ctx, d); err != nil {
			return err
		}
		f.trees = append(f.trees, f.deployment(d))
		return nil
	}
	served := map[string]*client.Deployment{}
	selector := metav1.ListOptions{LabelSelector: v1alpha1.LabelCollection}
	err = f.client.Each(ctx, t.Kind.Children, selector, func(o runtime.Object) {
		if d := view.AsDeployment(o); metav1.IsControlledBy(d.Meta, object(obj)) {
			served[d.Name] = d
		}
	})
	if err != nil {
		return err
	}
	if err := f.findContracts(ctx, nil); err != nil {
		return err
	}
	f.trees = append(f.trees, f.collection(t, obj, served))
	return nil
}

// findContracts reads the ComputeContracts of a deployment. If d is nil, it reads all
// ComputeContracts.
func (f *forest) findContracts(ctx context.Context, d *client.Deployment) error {
	if f.byOwner == nil {
		f.byOwner = map[types.UID][]*v1alpha1.ComputeContract{}
	}
	if d != nil && f.byOwner[d.Meta.UID] != nil || f.unserved != "" {
		return nil
	}
	o := metav1.ListOptions{}
	// A label on each ComputeContract contains the deployment's name. If the name is too long for a
	// label value, the label contains a hash instead. Selecting by name therefore works only for
	// shorter names.
	if d != nil && len(d.Name) <= validation.LabelValueMaxLength {
		o.LabelSelector = labels.Set{v1alpha1.LabelName: d.Name}.String()
	}
	seen := map[types.UID]bool{}
	for _, list := range f.byOwner {
		for _, c := range list {
			seen[c.UID] = true
		}
	}
	err := f.contracts.Each(ctx, client.ComputeContracts, o, func(obj runtime.Object) {
		c := obj.(*v1alpha1.ComputeContract)
		if owner := v1alpha1.ControllerOf(c); owner != nil && !seen[c.UID] {
			f.byOwner[owner.UID] = append(f.byOwner[owner.UID], c)
		}
	})
	// The tree is still useful without ComputeContracts.
	switch {
	case apierrors.IsNotFound(err):
		f.unserved = "this cluster does not serve ComputeContracts: use --contracts-kubeconfig to specify the cluster that does"
	case apierrors.IsForbidden(err):
		f.unserved = "ComputeContracts are not shown: " + err.Error()
	default:
		return err
	}
	return nil
}

package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/retry"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Conflicts is the backoff for a patch that fails with a conflict. The patch is retried for a few
// seconds, because a controller may be updating the status at the same time.
var Conflicts = wait.Backoff{Steps: 9, Duration: 10 * time.Millisecond, Factor: 2, Jitter: 0.2}

// EditContract saves an edit of one contract. It retries if only the deployment's status or other
// contracts have changed, but fails if the contract differs from the one that the caller has read.
func (c *Client) EditContract(ctx context.Context, g DeclaredGuest, edited *v1alpha1.Contract, o *DataOptions) (*DataResult, error) {
	return c.saveContract(ctx, g, edited, o, func(*Deployment) {})
}

// RevertContract is like EditContract, for an edit that puts back the values of an earlier guest. If the edit
// includes private scripts, the same write makes a public deployment private.
func (c *Client) RevertContract(ctx context.Context, g DeclaredGuest, edited *v1alpha1.Contract, privateScripts []string, o *DataOptions) (*DataResult, error) {
	return c.saveContract(ctx, g, edited, o, func(d *Deployment) {
		if len(privateScripts) > 0 && d.Spec.Record != nil {
			compute.KeepPrivate(d.Meta, d.Spec, privateScripts)
		}
		if o.DryRun != "client" {
			compute.MarkRestored(d.Meta)
		}
	})
}

func (c *Client) saveContract(ctx context.Context, g DeclaredGuest, edited *v1alpha1.Contract, o *DataOptions, complete func(*Deployment)) (*DataResult, error) {
	d, read := g.Deployment, g.Deployment.Declared(g.Contract)
	result := &DataResult{Deployment: d, Changed: !equality.Semantic.DeepEqual(read, edited)}
	if !result.Changed {
		return result, nil
	}
	options := metav1.PatchOptions{FieldManager: cmp.Or(o.FieldManager, "kubectl-infra")}
	if o.DryRun == "server" {
		options.DryRun = []string{metav1.DryRunAll}
	}
	err := retry.RetryOnConflict(Conflicts, func() error {
		if d.Meta.UID != g.Deployment.Meta.UID || !equality.Semantic.DeepEqual(d.Declared(g.Contract), read) {
			return fmt.Errorf("%s has changed in the meantime: check it, and run the command again", g)
		}
		result.Deployment = view.AsDeployment(d.Object.DeepCopyObject())
		*result.Deployment.Declared(g.Contract) = *edited
		complete(result.Deployment)
		if o.DryRun == "client" {
			return nil
		}
		patch, err := Diff(d, result.Deployment)
		if err != nil {
			return err
		}
		obj, err := c.Patch(ctx, d.Target, patch, options)
		if apierrors.IsConflict(err) {
			if fresh, err := c.Deployment(ctx, d.Target); err == nil {
				d = fresh
			}
		}
		result.Deployment = view.AsDeployment(obj)
		return err
	})
	return result, err
}

// Diff returns the patch between two versions of a deployment. The patch fails with a conflict if
// the server no longer has the first version.
func Diff(from, to *Deployment) ([]byte, error) {
	original := view.AsDeployment(from.Object.DeepCopyObject())
	original.Meta.ResourceVersion = "" // The patch therefore contains the resourceVersion.
	before, err := json.Marshal(original.Object)
	if err != nil {
		return nil, err
	}
	after, err := json.Marshal(to.Object)
	if err != nil {
		return nil, err
	}
	return strategicpatch.CreateTwoWayMergePatch(before, after, from.Kind.New())
}

// RestoreEntries replaces the selected entries of a list with those of its earlier version.
func RestoreEntries[T any](is, was []T, selected func(T) bool) []T {
	is = slices.DeleteFunc(is, selected)
	for _, entry := range was {
		if selected(entry) {
			is = append(is, entry)
		}
	}
	return is
}

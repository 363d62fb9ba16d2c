package setup

import (
	"context"
	"fmt"
	"strings"
	"time"

	apisv1alpha2 "github.com/kcp-dev/sdk/apis/apis/v1alpha2"
	cachev1alpha1 "github.com/kcp-dev/sdk/apis/cache/v1alpha1"
	conditionsv1alpha1 "github.com/kcp-dev/sdk/apis/third_party/conditions/apis/conditions/v1alpha1"
	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

const (
	// poll is the interval between readiness checks.
	poll = time.Second
	// establishTimeout is how long Init waits for a CustomResourceDefinition to be established.
	// Init fails after this timeout.
	establishTimeout = time.Minute
)

// check tests a condition once. It returns a nil Finding if the condition is met.
type check func(context.Context) (*Finding, error)

// await runs a check at least once, and repeats the check until it passes. After the timeout, await
// returns the Finding or error from the last attempt.
func await(ctx context.Context, timeout time.Duration, ready check) (*Finding, error) {
	over, next := time.NewTimer(timeout), time.NewTicker(poll)
	defer over.Stop()
	defer next.Stop()
	for {
		f, err := ready(ctx)
		if err == nil && f == nil {
			return nil, nil
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-over.C:
			return f, err
		case <-next.C:
		}
	}
}

// established returns a check that passes once kcp serves the resource of a
// CustomResourceDefinition. The check sends a list request for the resource. It cannot rely on the
// Established condition, which becomes true slightly too early.
func (w *workspace) established(name string) check {
	return func(ctx context.Context) (*Finding, error) {
		var crd apiextensionsv1.CustomResourceDefinition
		if exists, err := w.get(ctx, crds, name, &crd); err != nil || !exists {
			return &Finding{"the CustomResourceDefinition " + name + " no longer exists", "it was deleted during setup: rerun this command"}, err
		}
		gvr := schema.GroupVersionResource{Group: crd.Spec.Group, Resource: crd.Spec.Names.Plural}
		for _, v := range crd.Spec.Versions {
			gvr.Version = v.Name
		}
		if _, err := w.dynamic.Resource(gvr).List(ctx, metav1.ListOptions{Limit: 1}); apierrors.IsNotFound(err) {
			return &Finding{"the CustomResourceDefinition " + name + " is not established", "see its conditions with kubectl describe"}, nil
		} else if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		return nil, nil
	}
}

func cachedFault(what string, s *cachev1alpha1.CachedResourceStatus) *Finding {
	missing := unmetConditions(s.Conditions, cachev1alpha1.CachedResourceValid, cachev1alpha1.CachedResourceIdentityValid, cachev1alpha1.ReplicationStarted)
	switch {
	case len(s.Conditions) == 0:
		return &Finding{
			what + " is not being reconciled: shards cannot discover this server",
			"start every shard with " + flagGate,
		}
	case len(missing) > 0:
		return &Finding{what + " is not replicated: " + strings.Join(missing, ", "),
			"see the messages, and the shard's log for details"}
	case s.Phase != cachev1alpha1.CachedResourcePhaseReady:
		return &Finding{fmt.Sprintf("%s is %s", what, s.Phase), "see its conditions with kubectl describe"}
	}
	return nil
}

// exported returns a check that passes if workspaces can bind the export.
func (w *workspace) exported(name string) check {
	return func(ctx context.Context) (*Finding, error) {
		var e apisv1alpha2.APIExport
		if _, err := w.get(ctx, apiExports, name, &e); err != nil {
			return nil, err
		}
		return exportFault("the APIExport "+name, &e.Status), nil
	}
}

func exportFault(what string, s *apisv1alpha2.APIExportStatus) *Finding {
	missing := unmetConditions(s.Conditions, apisv1alpha2.APIExportIdentityValid)
	switch {
	case len(s.Conditions) == 0:
		return &Finding{what + " is not being reconciled", "check that this workspace's shard is running, and read its log"}
	case len(missing) > 0:
		return &Finding{what + " cannot be bound: " + strings.Join(missing, ", "),
			"see the messages; the export's identity is in the Secret that spec.identity refers to"}
	}
	return nil
}

// unmetConditions describes each of the given condition types that is not True.
func unmetConditions(have conditionsv1alpha1.Conditions, types ...conditionsv1alpha1.ConditionType) []string {
	var out []string
	for _, t := range types {
		found := conditionsv1alpha1.Condition{Type: t, Status: corev1.ConditionUnknown}
		for _, c := range have {
			if c.Type == t {
				found = c
			}
		}
		if found.Status != corev1.ConditionTrue {
			out = append(out, strings.TrimRight(fmt.Sprintf("%s=%s %s %s", t, found.Status, found.Reason, found.Message), " "))
		}
	}
	return out
}

package kubectlinfra

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	apiwait "k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// week replaces a negative timeout, as in kubectl.
const week = 168 * time.Hour

func newWait(f *factory, s Streams) *cobra.Command {
	var wanted []string
	timeout := 30 * time.Second
	cmd := &cobra.Command{
		Use:   "wait (NAME | TYPE/NAME) --for=(phase=PHASE | contract/CONTRACT=PHASE | delete)",
		Short: "Wait for a deployment or contract to reach a phase, or for a deployment to be deleted",
		Long: "Wait for a deployment or contract to reach a phase, or for a deployment to be deleted. If you repeat --for, the " +
			"command waits for each condition in order.\n\n" +
			"A phase that was observed before the deployment last changed is ignored.",
		Example: "  kubectl infra wait web --for=phase=Deployed --timeout=5m\n" +
			"  kubectl infra wait web --for=contract/front=Deployed\n  kubectl infra wait einf/batch --for=delete --timeout=1h",
		ValidArgsFunction: f.completeNames(1, infras, ephemeralInfras),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usage(cmd, "exactly one deployment is required, got %d", len(args))
			}
			goals, err := parseGoals(wanted)
			if err != nil {
				return err
			}
			c, t, err := f.open(args[0])
			if err != nil {
				return err
			}
			if timeout < 0 {
				timeout = week
			}
			if err := c.await(cmd.Context(), t, goals, timeout); err != nil {
				return err
			}
			_, err = fmt.Fprintf(s.Out, "%s condition met\n", t)
			return err
		},
	}
	cmd.Flags().StringArrayVar(&wanted, "for", nil, "What to wait for: phase=PHASE, contract/CONTRACT=PHASE or delete.")
	cmd.Flags().DurationVar(&timeout, "timeout", timeout,
		"The length of time to wait before giving up. Zero means check once and don't wait, negative means wait for a week.")
	completeFlag(cmd, "for", f.completeGoals)
	return cmd
}

// await waits for each goal in order. If timeout is zero, it checks the goals only once.
func (c *client) await(ctx context.Context, t target, goals []goal, timeout time.Duration) error {
	d, err := c.deployment(ctx, t)
	switch {
	case apierrors.IsNotFound(err) && goals[0].deleted:
		return nil
	case err != nil:
		return err
	}
	for _, g := range goals {
		if err := g.check(d); err != nil {
			return err
		}
	}
	if timeout == 0 {
		for _, g := range goals {
			if !g.reached(d) {
				return fmt.Errorf("condition not met for %s", t.plural())
			}
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, g := range goals {
		err := c.awaitOne(ctx, t, d.meta.UID, g)
		if apiwait.Interrupted(err) || errors.Is(err, context.DeadlineExceeded) {
			return fmt.Errorf("timed out waiting for the condition on %s%s", t.plural(), c.unready(ctx, t))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unready returns the message of a deployment's Ready=False condition as a suffix for an error, or
// an empty string if there is no such message.
func (c *client) unready(ctx context.Context, t target) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	d, err := c.deployment(ctx, t)
	if err != nil {
		return ""
	}
	if ready := meta.FindStatusCondition(d.status.Conditions, v1alpha1.ConditionReady); ready != nil && ready.Status == metav1.ConditionFalse {
		return ": " + printable.Line(ready.Message)
	}
	return ""
}

// awaitOne watches a deployment until it reaches a goal. It uses an informer, which restarts the
// watch if the connection ends.
func (c *client) awaitOne(ctx context.Context, t target, uid types.UID, g goal) error {
	lw := cache.NewFilteredListWatchFromClient(c.api.RESTClient(), t.kind.resource, "", func(o *metav1.ListOptions) {
		o.FieldSelector = fields.OneTermEqualSelector("metadata.name", t.name).String()
	})
	gone := func(store cache.Store) (bool, error) {
		obj, exists, err := store.GetByKey(t.name)
		switch {
		case err != nil:
			return false, err
		case g.deleted:
			return !exists || obj.(metav1.Object).GetUID() != uid, nil
		case !exists:
			return false, apierrors.NewNotFound(schema.GroupResource{Group: socialweb.GroupName, Resource: t.kind.resource}, t.name)
		}
		return false, nil
	}
	_, err := watchtools.UntilWithSync(ctx, lw, t.kind.new(), gone, func(e watch.Event) (bool, error) {
		if e.Type == watch.Error {
			return false, nil // the informer lists again
		}
		d := asDeployment(e.Object)
		if g.deleted {
			return e.Type == watch.Deleted || d.meta.UID != uid, nil
		}
		if g.custom != nil {
			return g.custom(d)
		}
		if e.Type == watch.Deleted {
			return g.guest, nil // a deleted deployment gets no guest
		}
		if g.reached(d) {
			return true, nil
		}
		return false, g.unreachable(d)
	})
	return err
}

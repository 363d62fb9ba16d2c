package release

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Obstacle is an account that a release needs, and that cannot be written. kcp deletes a workspace's
// Secrets first, so after a restart the server cannot log in again.
type Obstacle struct {
	// Repo is the name of the account's AtprotoRepo.
	Repo string
	// Reason is the reason of the condition that shows the failure.
	Reason string
	// Guests is the number of guests that wait for their release.
	Guests int
}

// Explain describes the obstacle, and the command that finishes the release of its workspace.
func (o Obstacle) Explain(workspace string) string {
	waiting := "its records cannot report the release"
	if o.Guests > 0 {
		waiting = fmt.Sprintf("%d guest(s) cannot be released", o.Guests)
	}
	return fmt.Sprintf("the account of atprotorepo/%s cannot be written (%s), so %s. If its credentials or its PDS are gone for good, "+
		"the server's operator can run `infra-apiserver kcp release %s --force --abandon-guests`", o.Repo, printable.Line(o.Reason), waiting, workspace)
}

// obstacles returns the obstacles of a workspace, sorted by name.
func (o objects) obstacles() []Obstacle {
	found := map[string]Obstacle{}
	o.each(func(_ string, repo *item) {
		failed := failure(repo, v1alpha1.ConditionReachable, v1alpha1.ConditionAuthorized, v1alpha1.ConditionSwapSupported)
		if hasAccount(repo) && failed != nil && o.uses(repo.Name) {
			found[repo.Name] = Obstacle{Repo: repo.Name, Reason: failed.Reason}
		}
	}, repos)
	o.each(func(_ string, c *item) {
		name := accountOf(c)
		obstacle, known := found[name]
		if failed := failure(c, v1alpha1.ConditionRecordsWritable); !known && failed != nil && name != "" {
			obstacle, known = Obstacle{Repo: name, Reason: failed.Reason}, true
		}
		if known {
			obstacle.Guests++
			found[name] = obstacle
		}
	}, contracts)
	var sorted []Obstacle
	for _, name := range slices.Sorted(maps.Keys(found)) {
		sorted = append(sorted, found[name])
	}
	return sorted
}

// failure returns the first of an object's conditions that is False, or nil. A rate limit and a busy server pass by themselves.
func failure(o *item, kinds ...string) *metav1.Condition {
	for _, kind := range kinds {
		c := meta.FindStatusCondition(o.Status.Conditions, kind)
		if c != nil && c.Status == metav1.ConditionFalse && c.Reason != v1alpha1.ReasonRepoRateLimited && c.Reason != v1alpha1.ReasonServerBusy {
			return c
		}
	}
	return nil
}

// uses reports whether a deployment or an unfinished ComputeContract needs an AtprotoRepo.
func (o objects) uses(repo string) (used bool) {
	o.each(func(_ string, i *item) {
		used = used || accountOf(i) == repo || i.Spec.Record != nil && i.Spec.Record.RepoRef.Name == repo
	}, infras, ephemerals, contracts)
	return used
}

// accountOf returns the AtprotoRepo through which a ComputeContract must release its guest, or "".
func accountOf(c *item) string {
	if c.Status.Attempt == nil || v1alpha1.ComputeContractPhase(c.Status.Phase).Finished() {
		return ""
	}
	return c.Status.Attempt.Repo
}

// abandonedNotice says what happens to the guests that a release gives up.
const abandonedNotice = "its abandoned guests keep running, and may cost money. Their hosts end them about 12 days after the account's " +
	"last heartbeat, or by default after 30 days if they cannot read its repository. To end them sooner, the account's owner connects it to " +
	"another workspace or installation, and runs `kubectl infra takeover` and `kubectl infra orphans --release AWARD` there"

// chooseAbandoned remembers the accounts that the release gives up. It runs once, so that the
// operator's instruction does not extend to an account that fails later.
func (r *run) chooseAbandoned(has objects) {
	if !r.AbandonGuests {
		return
	}
	for _, o := range has.obstacles() {
		r.abandoned[o.Repo] = true
	}
}

// abandonContract returns the step that ends a ComputeContract whose release has been requested, and
// still cannot be published.
func (r *run) abandonContract(obstacles []Obstacle) func(context.Context, string, *item) error {
	return func(ctx context.Context, resource string, o *item) error {
		repo := accountOf(o)
		obstructed := slices.ContainsFunc(obstacles, func(obstacle Obstacle) bool { return obstacle.Repo == repo })
		if !r.abandoned[repo] || !obstructed || !o.Spec.Release {
			return nil
		}
		award := recovery.KeyOf(o.Status.Attempt)
		status := map[string]any{"phase": v1alpha1.ComputeFailed, "message": "the guest was abandoned, because its release could not be published"}
		if err := r.Server.patch(ctx, r.Workspace, resource, o, map[string]any{"status": status}, "status"); err != nil {
			return ignoreStale(err)
		}
		r.printOnce(title(resource, o), "abandoned; its award is "+printable.Line(award))
		r.printOnce("atprotorepo/"+repo, abandonedNotice)
		return nil
	}
}

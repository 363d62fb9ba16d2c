package release

import (
	"context"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// OrphanPolicy determines what a release does with orphans, which are guests that have no
// ComputeContract. By default, a release does not end the workspace's orphans. They may have been
// rented by another installation that used the account earlier, and that installation may still
// need them.
type OrphanPolicy string

const (
	// OrphansWait keeps the AtprotoRepo, so that heartbeats for the orphans continue. It is the
	// default.
	OrphansWait OrphanPolicy = "wait"
	// OrphansRelease ends the orphans.
	OrphansRelease OrphanPolicy = "release"
	// OrphansLeave deletes the AtprotoRepo and leaves the orphans rented.
	OrphansLeave OrphanPolicy = "leave"
)

// ErrOrphans means that a release requires a decision about orphans.
var ErrOrphans = errors.New("the account still rents guests that have no ComputeContract")

// While orphans block a release, the account's awards are read again after every recheckSteps
// steps.
const recheckSteps = 60

// blockage describes the orphans that prevent the deletion of an AtprotoRepo.
type blockage struct {
	orphans string // describes the guests
	report  string // is the message of the Orphans condition when the guests were listed
	steps   int    // counts the steps since the guests were listed
}

// hasAccount reports whether an AtprotoRepo gives the workspace an account with which it can rent
// guests.
func hasAccount(repo *item) bool {
	return repo.Spec.CredentialsRef != nil && repo.Spec.Access != v1alpha1.AccessNone
}

// reportedOrphans returns the message of an AtprotoRepo's Orphans condition, or "" if it has no orphans.
func reportedOrphans(repo *item) string {
	if c := meta.FindStatusCondition(repo.Status.Conditions, v1alpha1.ConditionOrphans); c != nil && c.Reason == v1alpha1.ReasonUnknownGuest {
		return c.Message
	}
	return ""
}

func hasGuest(c v1alpha1.ContractStatus) bool {
	return c.Phase == v1alpha1.ContractPhaseRequesting || c.Phase == v1alpha1.ContractPhaseDeployed || c.Phase == v1alpha1.ContractPhaseReleasing
}

// showsUnmanagedGuest reports whether a deployment's status lists a guest, although the deployment
// has no ComputeContract. Such a deployment is deleted only after the OrphanPolicy has been
// applied. If the policy ends the guest, the deployment then still exists, and can report the
// guest's end in its record.
func showsUnmanagedGuest(o *item) bool {
	return o.DeletionTimestamp == nil && o.Spec.Record != nil && len(o.Status.Requests) == 0 && slices.ContainsFunc(o.Status.Contracts, hasGuest)
}

// leavesOrphans reports whether an AtprotoRepo may be deleted while its account rents guests.
func leavesOrphans(repo *item) bool {
	return repo.Annotations[recovery.AnnotationLeaveOrphans] == "true"
}

// leaveOrphans annotates an AtprotoRepo so that leavesOrphans returns true.
func (r *run) leaveOrphans(ctx context.Context, repo *item) error {
	change := map[string]any{"metadata": map[string]any{"annotations": map[string]any{recovery.AnnotationLeaveOrphans: "true"}}}
	return r.Server.patch(ctx, r.Workspace, repos, repo, change)
}

// settleOrphans applies the OrphanPolicy to an AtprotoRepo. It runs after all ComputeContracts of
// the workspace are gone, so every guest that the workspace still rents is an orphan. It returns
// true if the account is known to rent no guest.
func (r *run) settleOrphans(ctx context.Context, repo *item) (empty bool, err error) {
	name, report := title(repos, repo), reportedOrphans(repo)
	if r.Orphans == OrphansLeave && !leavesOrphans(repo) {
		if err := r.leaveOrphans(ctx, repo); err != nil {
			return false, err
		}
	}
	leave := leavesOrphans(repo)
	r.leavesGuests = r.leavesGuests || leave
	if b := r.blocked[repo.Name]; b != nil && !leave && b.report == report && b.steps < recheckSteps {
		b.steps++
		return false, r.block(ctx, repo, b)
	}
	delete(r.blocked, repo.Name)
	awards, others, err := r.listGuests(ctx, repo)
	orphans := abbreviate(awards)
	if apierrors.IsTooManyRequests(err) || ctx.Err() != nil {
		return false, err
	}
	if err != nil {
		// The PDS or the credentials may be permanently lost, so fall back to the AtprotoRepo's
		// Orphans condition.
		r.printOnce(name, "cannot be checked for orphans: "+err.Error())
		orphans = report
	}
	switch {
	case orphans == "":
	case leave:
		r.printOnce(name, "these guests stay rented, and this workspace no longer sends their heartbeat: "+orphans)
	case r.Orphans == OrphansRelease && err != nil:
		return false, err
	case r.Orphans == OrphansRelease:
		return others == 0, r.releaseOrphans(ctx, repo, awards)
	default:
		r.blocked[repo.Name] = &blockage{orphans: orphans, report: report}
		return false, r.block(ctx, repo, r.blocked[repo.Name])
	}
	return err == nil && len(awards)+others == 0, nil
}

// noRetry is a client whose reads fail at once during a PDS outage. Retries would delay the
// releases of other workspaces.
type noRetry struct{ rest.Interface }

// Get implements rest.Interface.
func (c noRetry) Get() *rest.Request { return c.Interface.Get().MaxRetries(0) }

// listGuests returns the award key of each guest that the workspace's heartbeats keep alive. It
// also returns the number of guests that belong to another installation.
func (r *run) listGuests(ctx context.Context, repo *item) (awards []string, others int, err error) {
	c, err := r.Server.in(r.Workspace)
	if err != nil {
		return nil, 0, err
	}
	guests, err := recovery.Client{API: noRetry{c}}.Guests(ctx, repo.Name)
	for i := range guests {
		if guests[i].Ours {
			awards = append(awards, guests[i].Key)
		}
	}
	if others = len(guests) - len(awards); others > 0 {
		r.printOnce(title(repos, repo), fmt.Sprintf("%d guest(s) of another installation stay rented", others))
	}
	return awards, others, err
}

func (r *run) releaseOrphans(ctx context.Context, repo *item, awards []string) error {
	c, err := r.Server.in(r.Workspace)
	if err != nil {
		return err
	}
	for _, award := range awards {
		if err := (recovery.Client{API: c}).Release(ctx, repo.Name, award); err != nil {
			return err
		}
		r.printOnce(title(repos, repo), "released the orphan "+award)
	}
	return nil
}

// block sets the AtprotoRepo's InUse condition to explain why the release is waiting, and returns
// ErrOrphans.
func (r *run) block(ctx context.Context, repo *item, b *blockage) error {
	conditions := slices.Clone(repo.Status.Conditions)
	changed := meta.SetStatusCondition(&conditions, metav1.Condition{
		Type: v1alpha1.ConditionInUse, Status: metav1.ConditionTrue, Reason: v1alpha1.ConditionOrphans, ObservedGeneration: repo.Generation,
		Message: "the release of this workspace waits for the guests that `kubectl infra orphans` lists. Unless another installation uses them, " +
			"end them with `kubectl infra orphans --release AWARD`. To leave them rented, annotate this AtprotoRepo with " +
			recovery.AnnotationLeaveOrphans + "=true",
	})
	if changed && repo.DeletionTimestamp == nil { // The server maintains the condition during a deletion.
		change := map[string]any{"status": map[string]any{"conditions": conditions}}
		if err := ignoreStale(r.Server.patch(ctx, r.Workspace, repos, repo, change, "status")); err != nil {
			r.printOnce(title(repos, repo), "cannot report its orphans to the tenant: "+err.Error())
		}
	}
	return fmt.Errorf("%w (%s); after a takeover, another installation may still use them: run `infra-apiserver kcp release %s --force` "+
		"with --orphans=release to end them, or with --orphans=leave to leave them rented", ErrOrphans, b.orphans, r.Workspace)
}

// finish applies the OrphanPolicy to each account. It then deletes the deployments whose status
// listed the orphans, and finally the AtprotoRepos.
func (r *run) finish(ctx context.Context, has objects) error {
	var errs []error
	empty := map[string]bool{}
	has.each(func(resource string, repo *item) {
		if !hasAccount(repo) || repo.DeletionTimestamp != nil && reportedOrphans(repo) == "" && has.count(infras, ephemerals) == 0 {
			return
		}
		var err error
		if empty[repo.Name], err = r.settleOrphans(ctx, repo); err != nil {
			r.printOnce(title(resource, repo), "is kept: "+err.Error())
			errs = append(errs, fmt.Errorf("%s: %w", title(resource, repo), err))
		}
	}, repos)
	switch {
	case len(errs) > 0:
	case has.count(infras, ephemerals) > 0:
		errs = r.all(ctx, has, func(ctx context.Context, resource string, o *item) error {
			if empty[o.Spec.Record.RepoRef.Name] && r.mayDelete(o) {
				if err := r.markReleased(ctx, resource, o); err != nil {
					return ignoreStale(err)
				}
			}
			return r.deleteDeployment(ctx, resource, o)
		}, []string{infras, ephemerals})
	default:
		errs = r.all(ctx, has, r.deleteRepo, []string{repos})
	}
	return errors.Join(errs...)
}

// markReleased sets the phase Released on a deployment and on its active contracts. It is called
// when the account no longer rents any guest.
func (r *run) markReleased(ctx context.Context, resource string, o *item) error {
	statuses := slices.Clone(o.Status.Contracts)
	for i, c := range statuses {
		if hasGuest(c) {
			statuses[i].Phase, statuses[i].Message = v1alpha1.ContractPhaseReleased, ""
		}
	}
	change := map[string]any{"status": map[string]any{"phase": v1alpha1.PhaseReleased, "contracts": statuses}}
	return r.Server.patch(ctx, r.Workspace, resource, o, change, "status")
}

package client

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Every request to a host is a record of the requester's account, even if the Infra is private and the host is the
// same machine. The server accepts a change of a private Infra without the PDS, but that change then has no effect.

// outageProbeTimeout is how long a PDS that has failed may take to show that it is back.
const outageProbeTimeout = 3 * time.Second

// conditionDelay is twice the interval in which the server updates the conditions of an AtprotoRepo.
const conditionDelay = 2 * time.Second

// outageReported reports whether an AtprotoRepo or one of its ComputeContracts has noticed an outage. It ignores what it cannot read.
func (c *Client) outageReported(ctx context.Context, name string) bool {
	repo, err := c.Repo(ctx, name)
	if err == nil && meta.IsStatusConditionFalse(repo.Status.Conditions, v1alpha1.ConditionReachable) {
		return true
	}
	contracts, err := c.API.ComputeContracts().List(ctx, metav1.ListOptions{ResourceVersion: "0"})
	return err == nil && slices.ContainsFunc(contracts.Items, func(cc v1alpha1.ComputeContract) bool {
		unavailable := compute.Reason(&cc, v1alpha1.ConditionRecordsWritable) == v1alpha1.ReasonRepoUnavailable
		return unavailable && cc.Status.Attempt != nil && cc.Status.Attempt.Repo == name
	})
}

// CheckAccount returns an error if a request to a guest's host is known to be impossible now. The guest may be nil.
func (c *Client) CheckAccount(ctx context.Context, guest *v1alpha1.ComputeContract) error {
	if guest == nil || guest.Status.Attempt == nil {
		return nil
	}
	repo := guest.Status.Attempt.Repo
	if !c.outageReported(ctx, repo) {
		return nil
	}
	if !c.outageContinues(ctx, repo) {
		return nil
	}
	return fmt.Errorf("nothing was changed, because the PDS of AtprotoRepo %q is unavailable, and every request to a host requires it: "+
		"see kubectl infra status, and try again later", repo)
}

// outageContinues makes the server call the PDS of an AtprotoRepo, whose conditions describe an earlier call.
func (c *Client) outageContinues(ctx context.Context, name string) bool {
	probe, cancel := context.WithTimeout(ctx, outageProbeTimeout)
	defer cancel()
	_, err := c.API.Infras().List(probe, metav1.ListOptions{Limit: 1})
	if IsOutage(err) {
		return true
	}
	if repo, err := c.Repo(ctx, name); err != nil || repo.Spec.StaleReads != v1alpha1.StaleReadsAllow {
		return false
	}
	// With stale reads, the list succeeds in either case, and the condition soon shows the result of its call.
	if sleep.For(ctx, conditionDelay) != nil {
		return false
	}
	repo, err := c.Repo(ctx, name)
	return err == nil && meta.IsStatusConditionFalse(repo.Status.Conditions, v1alpha1.ConditionReachable)
}

// MoveUnderWay reports whether a contract has a replacement, other than one that cannot get a guest until an outage has ended.
func (p *GuestPair) MoveUnderWay() bool {
	return p.Next != nil && (view.GuestExists(p.Next) || compute.Condition(p.Next, v1alpha1.ConditionRecordsWritable, metav1.ConditionFalse) == nil)
}

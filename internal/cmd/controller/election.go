package controller

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/client-go/util/retry"
	"k8s.io/component-base/config"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
)

// errStuck means that the controllers may still be running although another replica may be the leader.
var errStuck = errors.New("the controllers did not stop after the lease was lost")

// lead calls run() each time this replica is elected, and cancels it before a lease that was not
// renewed expires. It returns when ctx is canceled, when run() fails, or with errStuck.
// A replica that loses its lease becomes a standby instead of exiting, because its process also serves the gateway.
func lead(ctx context.Context, cluster kubernetes.Interface, c *config.LeaderElectionConfiguration, run func(context.Context) error) error {
	host, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("election: %w", err)
	}
	// All terms use one identity, so that the replica need not wait for its own lease after an outage.
	lock := &resourcelock.LeaseLock{
		LeaseMeta:  metav1.ObjectMeta{Namespace: c.ResourceNamespace, Name: c.ResourceName},
		Client:     cluster.CoordinationV1(),
		LockConfig: resourcelock.ResourceLockConfig{Identity: host + "_" + string(uuid.NewUUID())},
	}
	for ctx.Err() == nil {
		if err := serveTerm(ctx, lock, c, run); !errors.Is(err, framework.ErrLeaseLost) {
			return err
		}
		klog.FromContext(ctx).Info("The lease was lost, and the controllers have stopped")
	}
	return nil
}

// serveTerm waits until this replica is elected, and then calls run(). It releases the lease after run()
// returns. If the lease was lost instead, it returns framework.ErrLeaseLost or errStuck.
func serveTerm(ctx context.Context, lock resourcelock.Interface, c *config.LeaderElectionConfiguration, run func(context.Context) error) error {
	elected := make(chan context.Context, 1)
	// ReleaseOnCancel is not set, because the elector would then try to release a lost lease before it
	// reports the loss. If the API server hangs, that attempt outlasts the lease.
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock:          lock,
		LeaseDuration: c.LeaseDuration.Duration,
		RenewDeadline: c.RenewDeadline.Duration,
		RetryPeriod:   c.RetryPeriod.Duration,
		Name:          c.ResourceName,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(leading context.Context) { elected <- leading },
			OnStoppedLeading: func() {},
		},
	})
	if err != nil {
		return fmt.Errorf("election: %w", err)
	}
	// The elector continues after ctx is canceled, so that the lease is renewed until run() has returned.
	candidate, resign := context.WithCancel(context.WithoutCancel(ctx))
	var electing sync.WaitGroup
	electing.Go(func() { elector.Run(candidate) })
	lost := false
	select {
	case <-ctx.Done():
	case leading := <-elected:
		err = runUntilLost(ctx, leading.Done(), c.LeaseDuration.Duration, run)
		lost = leading.Err() != nil
	}
	resign()
	electing.Wait()
	if !lost && elector.IsLeader() {
		release(ctx, lock, c.RenewDeadline.Duration)
	}
	return err
}

// runUntilLost calls run(). When lost is closed, it cancels run() and waits at most stopTimeout for it.
func runUntilLost(ctx context.Context, lost <-chan struct{}, stopTimeout time.Duration, run func(context.Context) error) error {
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	done := make(chan error, 1)
	go func() { done <- run(running) }()
	select {
	case err := <-done:
		return err
	case <-lost:
	}
	stop(framework.ErrLeaseLost)
	select {
	case err := <-done:
		return errors.Join(framework.ErrLeaseLost, err)
	case <-time.After(stopTimeout):
		return errStuck
	}
}

// release lets a standby replica take over at once. If it fails, the lease expires by itself.
func release(ctx context.Context, lock resourcelock.Interface, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		record, _, err := lock.Get(ctx)
		if err != nil || record.HolderIdentity != lock.Identity() {
			return err
		}
		record.HolderIdentity = ""
		return lock.Update(ctx, *record)
	})
	if err != nil {
		klog.FromContext(ctx).Error(err, "Failed to release the lease")
	}
}

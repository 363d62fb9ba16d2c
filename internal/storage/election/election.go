// Package election uses etcd to elect one of several processes to run a task.
package election

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"
)

// Elector are the processes that hold elections below one prefix.
type Elector struct {
	Etcd *clientv3.Client
	// Prefix of the elections' keys.
	Prefix string
	// Name of this process: no other has it.
	Name string
	// Clock of the pauses.
	Clock clock.Clock
}

// RunAsLeader runs f on one process at a time, and again after it failed, until
// ctx ends.
func (v Elector) RunAsLeader(ctx context.Context, task string, f func(context.Context) error) {
	said := "" // the same is told once
	for ctx.Err() == nil {
		err := v.elected(ctx, task, f)
		switch {
		case err == nil || ctx.Err() != nil:
			said = ""
		case err.Error() != said:
			said = err.Error()
			klog.FromContext(ctx).Error(err, "Leader-elected task stopped, retrying", "task", task)
		}
		select {
		case <-ctx.Done():
		case <-v.Clock.After(time.Second):
		}
	}
}

// releaseTimeout bounds how long a stop waits to give an election up.
const releaseTimeout = 2 * time.Second

// campaigner is a client of etcd for the elections of a process that works until ctx ends. A
// campaign that is cut short gives its place up with the client's own context, which has no end
// by itself: with etcd away the process would never end.
func campaigner(ctx context.Context, etcd *clientv3.Client) (client *clientv3.Client, release func()) {
	last, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(releaseTimeout, cancel) })
	client = clientv3.NewCtxClient(last)
	client.KV, client.Lease, client.Watcher = etcd.KV, etcd.Lease, etcd.Watcher
	return client, func() {
		stop()
		cancel()
	}
}

// elected runs f while this process leads the election of a task.
func (v Elector) elected(ctx context.Context, task string, f func(context.Context) error) error {
	client, release := campaigner(ctx, v.Etcd)
	defer release()
	session, err := concurrency.NewSession(client, concurrency.WithTTL(10), concurrency.WithContext(ctx))
	if err != nil {
		return fmt.Errorf("election session: %w", err)
	}
	defer func() {
		session.Orphan()
		// The session's own Close would use ctx, which has ended when this process
		// stops: the next leader would wait until the lease is over.
		release, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
		defer cancel()
		_, _ = v.Etcd.Revoke(release, session.Lease()) // if this fails the lease ends by itself
	}()
	election := concurrency.NewElection(session, v.Prefix+"/"+task)
	if err := election.Campaign(ctx, v.Name); err != nil {
		return fmt.Errorf("campaign for %s: %w", task, err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-session.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	return f(ctx)
}

package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"

	"socialweb.computer/infra-apiserver/internal/model/fault"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/sleep"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file has the loop of every command that waits for a deployment.

// ContractPollInterval is the interval between the reads of an object that is not watched.
const ContractPollInterval = 250 * time.Millisecond

// judge describes a version of a deployment. If the deployment no longer exists, it gets the last known version.
type judge func(ctx context.Context, d *Deployment, gone bool) (Progress, error)

// await calls a judge for each version of a deployment and every ContractPollInterval, until the progress is Ready or has been
// Blocked for too long. It outlasts an outage, and returns the last version and the last progress in any case.
func (c *Client) await(ctx context.Context, first *Deployment, report func(Progress), describe judge) (*Deployment, Progress, error) {
	requests, cancel := withoutDeadline(ctx)
	defer cancel()
	sightings, ticks := c.sight(requests, first), time.NewTicker(ContractPollInterval)
	defer ticks.Stop()
	seen, last := sighting{deployment: first}, Progress{}
	var blockedAt, causedAt time.Time
	for {
		now, err := Progress{}, seen.err
		if err == nil {
			now, err = describe(requests, seen.deployment, seen.gone)
		}
		switch {
		case err == nil && now.Ready:
			return seen.deployment, now, nil
		case err != nil && ctx.Err() != nil:
			return seen.deployment, last, ctx.Err()
		case IsOutage(err):
			now = Progress{Obstacle: "the API server is unavailable"}
		case apierrors.IsForbidden(seen.err):
			return seen.deployment, last, fmt.Errorf("cannot wait for %s: %w; ask your administrator for this permission", first.Describe(), err)
		case err != nil:
			return seen.deployment, last, err
		}
		if !last.Blocked {
			blockedAt = time.Now()
		}
		if now.cause != last.cause || causedAt.IsZero() {
			causedAt = time.Now()
		}
		if last = now; time.Since(causedAt) >= fault.AdviceDelay {
			last = now.withAdvice()
		}
		if now.Blocked && time.Since(blockedAt) >= now.Patience {
			return seen.deployment, last, errors.New(last.Obstacle)
		}
		report(last)
		select {
		case <-ctx.Done():
			return seen.deployment, now.withAdvice(), ctx.Err()
		case <-ticks.C:
		case next := <-sightings:
			seen = seen.followedBy(next)
		}
	}
}

// sighting is a version of a deployment, or the error of a read.
type sighting struct {
	deployment *Deployment
	gone       bool
	err        error
}

// followedBy keeps the last known version if the next sighting has none, or an earlier one from a replica that lags.
func (s sighting) followedBy(next sighting) sighting {
	switch d := next.deployment; {
	case IsAbsent(next.err), d != nil && d.Meta.UID != s.deployment.Meta.UID:
		return sighting{deployment: s.deployment, gone: true}
	case d == nil || precedes(d, s.deployment):
		return sighting{deployment: s.deployment, err: next.err}
	}
	return next
}

// precedes reports whether one version of a deployment is older than another.
func precedes(a, b *Deployment) bool {
	order, _ := resourceversion.CompareResourceVersion(a.Meta.ResourceVersion, b.Meta.ResourceVersion) // It is 0 after an error.
	return order < 0 || a.Meta.Generation < b.Meta.Generation
}

// sight delivers the versions that follow a version of a deployment, until ctx ends. It polls while it cannot watch, as for a
// user who may only get that deployment. It reads the server's cache, so it sends no request to the PDS.
func (c *Client) sight(ctx context.Context, first *Deployment) <-chan sighting {
	sightings := make(chan sighting)
	send := func(s sighting) {
		select {
		case sightings <- s:
		case <-ctx.Done():
		}
	}
	go func() {
		// The watch begins at the present, so that it repeats no earlier verdict. If the deployment is gone, it brings the last version.
		start := first
		if d, err := c.FailFast().cachedDeployment(ctx, first); err == nil && d.Meta.UID == first.Meta.UID && precedes(first, d) {
			start = d
			send(sighting{deployment: d})
		}
		options := &metav1.ListOptions{
			Watch: true, ResourceVersion: start.Meta.ResourceVersion, FieldSelector: fields.OneTermEqualSelector("metadata.name", first.Name).String(),
		}
		for resumes := true; ; resumes, options.ResourceVersion = false, "0" {
			w, err := c.FailFast().read(first.Kind).VersionedParams(options, codecOf(first.Kind)).Watch(ctx)
			if err != nil || !resumes { // A watch from the present says nothing about a deployment that is already gone.
				d, err := c.FailFast().cachedDeployment(ctx, first)
				send(sighting{deployment: d, err: err})
			}
			if err == nil {
				forward(w, send)
			}
			if sleep.For(ctx, ContractPollInterval) != nil {
				return
			}
		}
	}()
	return sightings
}

func forward(w watch.Interface, send func(sighting)) {
	defer w.Stop()
	for e := range w.ResultChan() {
		if e.Type == watch.Error {
			return
		}
		send(sighting{deployment: view.AsDeployment(e.Object), gone: e.Type == watch.Deleted})
	}
}

// cachedDeployment reads a deployment again, from the server's cache if that has it.
func (c *Client) cachedDeployment(ctx context.Context, known *Deployment) (*Deployment, error) {
	cache := *c
	cache.cached = true
	d, err := cache.Deployment(ctx, known.Target)
	if IsAbsent(err) || err == nil && d.Meta.UID != known.Meta.UID { // The cache may not have a new object yet.
		return c.Deployment(ctx, known.Target)
	}
	return d, err
}

// notFound returns the error for a deployment that was deleted during a wait.
func notFound(d *Deployment) error {
	return apierrors.NewNotFound(schema.GroupResource{Group: v1alpha1.GroupName, Resource: d.Kind.Resource}, d.Name)
}

// withoutDeadline returns a context that ends with another one. With the deadline, client-go's rate limiter would fail a
// request shortly before it, and the caller could not recognize that error as a timeout.
func withoutDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	requests, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, cancel)
	return requests, func() { stop(); cancel() }
}

// Poll calls a function until it returns true or an error, or until ctx ends.
func Poll(ctx context.Context, interval time.Duration, done wait.ConditionWithContextFunc) error {
	requests, cancel := withoutDeadline(ctx)
	defer cancel()
	if err := wait.PollUntilContextCancel(requests, interval, true, done); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

package client

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
)

const (
	// followListTimeout limits a list, so that a dead connection does not block Follow.
	followListTimeout = time.Minute
	// refusedDelay is the pause after the server has refused a list or a watch.
	refusedDelay = 10 * time.Second
)

// Follower receives the objects of a kind from Follow.
type Follower interface {
	// Listing announces a list. The objects may be outdated until the call of Listed.
	Listing(k *Kind)
	// Listed delivers all objects, or the error of the list.
	Listed(k *Kind, objects []runtime.Object, err error)
	// Changed delivers an object that was added, modified or deleted.
	Changed(k *Kind, e watch.Event)
}

// IsRefused reports whether the user may not read a kind, or the server does not have the kind.
func IsRefused(err error) bool { return apierrors.IsForbidden(err) || apierrors.IsNotFound(err) }

// Follow lists and watches a kind until ctx is canceled. It lists again after each failure. If the
// user may list the kind but not watch it, Follow polls. It reads the server's cache, so it also works
// during an outage of a PDS.
func (c *Client) Follow(ctx context.Context, k *Kind, f Follower) {
	for ctx.Err() == nil {
		f.Listing(k)
		var objects []runtime.Object
		limited, cancel := context.WithTimeout(ctx, followListTimeout)
		version, err := c.FailFast().each(limited, k, metav1.ListOptions{ResourceVersion: "0"}, func(o runtime.Object) { objects = append(objects, o) })
		cancel()
		if ctx.Err() != nil {
			return
		}
		f.Listed(k, objects, err)
		listed, delay := time.Now(), relistDelay
		if err == nil {
			err = c.watchKind(ctx, k, version, f)
		}
		if IsRefused(err) {
			delay = refusedDelay
		}
		select {
		case <-ctx.Done():
		case <-time.After(delay - time.Since(listed)):
		}
	}
}

func (c *Client) watchKind(ctx context.Context, k *Kind, version string, f Follower) error {
	w, err := c.FailFast().read(k).VersionedParams(&metav1.ListOptions{Watch: true, ResourceVersion: version}, codecOf(k)).Watch(ctx)
	if err != nil {
		return err
	}
	defer w.Stop()
	for e := range w.ResultChan() {
		if e.Type == watch.Error {
			return apierrors.FromObject(e.Object)
		}
		f.Changed(k, e)
	}
	return nil
}

//go:build e2e

package lifecycle

import (
	"context"
	"fmt"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	clientfeatures "k8s.io/client-go/features"
	featurestesting "k8s.io/client-go/features/testing"
	"k8s.io/client-go/tools/cache"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
	"socialweb.computer/infra-apiserver/pkg/generated/informers/externalversions"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// direct returns a client for each replica.
func direct(t *testing.T) []versioned.Interface {
	t.Helper()
	var out []versioned.Interface
	for _, r := range plane.Replicas {
		out = append(out, harness.NewClients(t, r.Direct(plane.Config())).Infra)
	}
	return out
}

// A resourceVersion from one replica is valid on the other replica. The test writes an object
// through one replica, and reads it from the other at the resulting resourceVersion. The read must
// return the written object or a newer version.
func TestReplicasShareResourceVersions(t *testing.T) {
	t.Parallel()
	replicas := direct(t)
	for i := range 6 {
		writer, reader := replicas[i%2].SocialwebV1alpha1().Infras(), replicas[(i+1)%2].SocialwebV1alpha1().Infras()
		made, err := writer.Create(t.Context(), harness.NewInfra(harness.Name(t)), metav1.CreateOptions{})
		if err != nil {
			t.Fatal(harness.Explain(err))
		}
		t.Cleanup(func() { plane.RemoveInfra(t, made.Name) })
		// These reads do not contact the PDS, so the cache must catch up on its own.
		got, err := reader.Get(t.Context(), made.Name, metav1.GetOptions{ResourceVersion: made.ResourceVersion})
		if err != nil || got.UID != made.UID || older(t, got.ResourceVersion, made.ResourceVersion) {
			t.Errorf("read at %s or newer: %v, %+v", made.ResourceVersion, err, got)
		}
		list, err := reader.List(t.Context(), metav1.ListOptions{
			ResourceVersion: made.ResourceVersion, ResourceVersionMatch: metav1.ResourceVersionMatchNotOlderThan,
		})
		if err != nil || older(t, list.ResourceVersion, made.ResourceVersion) || find(list, made.Name) == nil {
			t.Errorf("list at %s or newer: %v, at %s", made.ResourceVersion, err, list.ResourceVersion)
		}
		settled(t, made.Name) // Both replicas must reach the same resourceVersion.
	}
}

// If a watch starts at a resourceVersion that is older than the server's history, the server
// returns 410. The client can then send a new list request, and start a working watch at the list's
// resourceVersion.
func TestTooOldOnce(t *testing.T) {
	t.Parallel()
	for i, c := range direct(t) {
		infras := c.SocialwebV1alpha1().Infras()
		w, err := infras.Watch(t.Context(), metav1.ListOptions{ResourceVersion: "1"})
		if err != nil {
			t.Fatal(err)
		}
		e := <-w.ResultChan()
		if err := apierrors.FromObject(e.Object); e.Type != watch.Error || !apierrors.IsResourceExpired(err) {
			t.Errorf("replica %d: a watch from 1: got %s %v, want a 410 error", i, e.Type, err)
		}
		w.Stop()
		list, err := infras.List(t.Context(), metav1.ListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if w, err = infras.Watch(t.Context(), metav1.ListOptions{ResourceVersion: list.ResourceVersion}); err != nil {
			t.Fatal(err)
		}
		name := plane.Infra(t)
		for {
			e, open := <-w.ResultChan()
			if !open || e.Type == watch.Error {
				t.Fatalf("replica %d: the watch from the list's version failed: %s %v", i, e.Type, e.Object)
			}
			if o, ok := e.Object.(*v1alpha1.Infra); ok && o.Name == name {
				break
			}
		}
		w.Stop()
	}
}

// Informers see every object, both with list-and-watch and with a streaming list.
func TestInformers(t *testing.T) {
	for _, byWatch := range []bool{true, false} {
		t.Run(fmt.Sprintf("WatchListClient=%t", byWatch), func(t *testing.T) {
			featurestesting.SetFeatureDuringTest(t, clientfeatures.WatchListClient, byWatch)
			before := plane.Infra(t)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			factory := externalversions.NewSharedInformerFactory(plane.Admin().Infra, 0)
			infras := factory.Socialweb().V1alpha1().Infras()
			informer := infras.Informer()
			factory.Start(ctx.Done())
			if !cache.WaitForCacheSync(ctx.Done(), informer.HasSynced) {
				t.Fatal("the informer did not sync")
			}
			if _, err := infras.Lister().Get(before); err != nil {
				t.Errorf("the informer lacks the existing Infra: %v", err)
			}
			during := plane.Infra(t)
			harness.Eventually(t, func(context.Context) error { _, err := infras.Lister().Get(during); return err })
			plane.RemoveInfra(t, before)
			harness.Eventually(t, func(context.Context) error {
				if _, err := infras.Lister().Get(before); !apierrors.IsNotFound(err) {
					return fmt.Errorf("the informer still has the deleted Infra: %w", err)
				}
				return nil
			})
			cancel()
			factory.Shutdown()
		})
	}
}

func older(t *testing.T, a, b string) bool {
	t.Helper()
	var x, y int64
	if _, err := fmt.Sscan(a+" "+b, &x, &y); err != nil {
		t.Fatal(err)
	}
	return x < y
}

func find(list *v1alpha1.InfraList, name string) *v1alpha1.Infra {
	for i := range list.Items {
		if list.Items[i].Name == name {
			return &list.Items[i]
		}
	}
	return nil
}

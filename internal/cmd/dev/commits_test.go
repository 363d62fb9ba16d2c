package dev_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// commits counts an account's commits by reading the firehose of the account's PDS.
type commits struct {
	mu      sync.Mutex
	revs    []string // the revs received after counted
	counted string   // the last rev that was counted, or the initial head
}

func watchCommits(t *testing.T, d *testdev.Dev) *commits {
	t.Helper()
	f, err := events.NewFirehose(events.FirehoseOptions{Stream: events.Stream{URL: d.PDS.URL, Dialer: pdsnet.NewDialer(true)}})
	if err != nil {
		t.Fatal(err)
	}
	c, began := &commits{}, make(chan struct{})
	begin := sync.OnceFunc(func() { close(began) })
	f.Subscribe(d.PDS.DID, func(e events.Event) {
		c.mu.Lock()
		defer c.mu.Unlock()
		switch e.Kind {
		case events.Gap: // connected
			begin()
		case events.Commit:
			c.revs = append(c.revs, e.Rev)
		}
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- f.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	<-began
	head, err := d.Repo.LatestCommit(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	c.counted = head.Rev
	return c
}

// since() returns the number of new commits in the repository, counted from the previous call. The
// firehose can lag behind the repository, so the method first waits for the event of the latest
// commit.
func (c *commits) since(t *testing.T, d *testdev.Dev) (n int) {
	t.Helper()
	eventually(t, "the head commit on the firehose", func(ctx context.Context) (bool, error) {
		head, err := d.Repo.LatestCommit(ctx)
		if err != nil {
			return false, err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if head.Rev == c.counted {
			return true, nil
		}
		i := slices.Index(c.revs, head.Rev)
		if i < 0 {
			return false, nil
		}
		n, c.revs, c.counted = i+1, c.revs[i+1:], head.Rev
		return true, nil
	})
	return n
}

// inRecord reads the record of the deployment named "web". It returns the deployment's phase and
// its contract's phase, separated by a space.
func inRecord(ctx context.Context, d *testdev.Dev) (string, error) {
	r, err := d.Repo.GetRecord(ctx, atproto.Key{Collection: "computer.socialweb.infra", RKey: "web"})
	if err != nil {
		return "", err
	}
	status, _ := r.Value["status"].(map[string]any)
	contracts, _ := status["contracts"].([]any)
	if len(contracts) != 1 {
		return "", nil
	}
	front, _ := contracts[0].(map[string]any)
	return fmt.Sprintf("%v %v", status["phase"], front["phase"]), nil
}

// This test counts the commits to the repository during a deployment's lifecycle. Each write of the
// declaration causes one commit. Reaching a final phase also causes one commit, but a brief
// transitional phase causes none.
func TestCommitsOfALifecycle(t *testing.T) {
	d := testdev.Start(t, testdev.Options{Controller: true})
	l, c := lifecycle{t, d.Client.SocialwebV1alpha1()}, watchCommits(t, d)
	const name = "infra-web-front"
	const batchDelay = 500 * time.Millisecond // after which the publisher writes a final phase
	for _, step := range []struct {
		name    string
		act     func()
		until   string
		commits int
	}{
		{"created", func() {
			web := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}
			web.Spec.Contracts = []v1alpha1.Contract{{Name: "front"}}
			if _, err := l.api.Infras().Create(t.Context(), web, metav1.CreateOptions{}); err != nil {
				t.Fatal(err)
			}
		}, "staged staged", 2},
		{"requested and held", func() {
			l.patch("web", `{"spec":{"contracts":[{"name":"front","state":"Requested"}]}}`)
			eventually(t, "the ComputeContract", func(context.Context) (bool, error) { return len(l.contracts()) == 1, nil })
			l.fulfil(name, `{"phase":"Requesting"}`)
			time.Sleep(2 * batchDelay)
			l.fulfil(name, held)
		}, "deployed deployed", 3}, // The account's first request also writes the executor claim.
		{"released", func() {
			l.patch("web", `{"spec":{"contracts":[{"name":"front","state":"Released"}]}}`)
			eventually(t, "release", func(context.Context) (bool, error) { return l.contracts()[0].Spec.Release, nil })
			l.fulfil(name, `{"phase":"Releasing"}`)
			time.Sleep(2 * batchDelay)
			l.fulfil(name, `{"phase":"Released"}`)
		}, "released released", 2},
		{"labeled, which is a private write", func() { l.patch("web", `{"metadata":{"labels":{"a":"b"}}}`) }, "released released", 0},
	} {
		step.act()
		eventually(t, step.name, func(ctx context.Context) (bool, error) {
			is, err := inRecord(ctx, d)
			return is == step.until, err
		})
		if n := c.since(t, d); n != step.commits {
			t.Errorf("%s: %d commits, want %d", step.name, n, step.commits)
		}
	}
	if err := l.api.Infras().Delete(t.Context(), "web", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the deletion of the Infra", func(ctx context.Context) (bool, error) {
		_, err := l.api.Infras().Get(ctx, "web", metav1.GetOptions{})
		return apierrors.IsNotFound(err), nil
	})
	if n := c.since(t, d); n != 1 {
		t.Errorf("deleted: %d commits, want 1", n)
	}
}

package framework

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
)

func TestClientsReturnRetryAfter(t *testing.T) {
	for code, is := range map[int]func(error) bool{http.StatusTooManyRequests: apierrors.IsTooManyRequests, http.StatusServiceUnavailable: apierrors.IsServiceUnavailable} {
		var calls atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			calls.Add(1)
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(code)
		}))
		t.Cleanup(server.Close)
		clients, err := NewClients(&rest.Config{Host: server.URL}, false)
		if err != nil {
			t.Fatal(err)
		}
		c, err := clients.in("")
		if err != nil {
			t.Fatal(err)
		}
		for _, api := range []rest.Interface{c.socialweb.RESTClient(), c.hosting.RESTClient()} {
			for _, r := range []*rest.Request{api.Get(), api.Post(), api.Put(), api.Patch(types.MergePatchType), api.Delete()} {
				err := r.Do(t.Context()).Into(&metav1.Status{})
				if delay, _ := apierrors.SuggestsClientDelay(err); !is(err) || delay != 1 || calls.Swap(0) != 1 {
					t.Fatalf("%d: got %v with delay %d, want one call and its error", code, err, delay)
				}
			}
		}
	}
}

func TestRetryAfterDoesNotDelayEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		q := NewQueue[testKey]("", clock.RealClock{})
		var got []time.Duration
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
		defer cancel()
		q.Add("a")
		time.AfterFunc(11*time.Minute, func() { q.Add("a") })
		q.Run(ctx, 1, func(context.Context, testKey) (time.Time, error) {
			got = append(got, time.Since(start))
			return time.Time{}, fmt.Errorf("write: %w", apierrors.NewTooManyRequests("limited", 600))
		})
		if want := []time.Duration{0, 10 * time.Minute, 11 * time.Minute}; !slices.Equal(got, want) {
			t.Errorf("reconciled at %v, want %v", got, want)
		}
	})
}

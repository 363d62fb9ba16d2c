package repostore

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

// hangingStorage is a storage whose etcd never responds.
type hangingStorage struct{ storage.Interface }

// Get implements storage.Interface.
func (hangingStorage) Get(ctx context.Context, _ string, _ storage.GetOptions, _ runtime.Object) error {
	<-ctx.Done()
	return ctx.Err()
}

// GetCurrentResourceVersion implements storage.Interface.
func (hangingStorage) GetCurrentResourceVersion(ctx context.Context) (uint64, error) {
	<-ctx.Done()
	return 0, ctx.Err()
}

// While etcd is unavailable, a read returns 503 with Retry-After long before the request's
// deadline. A canceled read returns context.Canceled.
func TestReadsWithoutEtcd(t *testing.T) {
	for name, read := range map[string]func(context.Context) error{
		"get": func(ctx context.Context) error {
			return timeoutStorage{hangingStorage{}, &objectdb.Watchdog{}}.Get(ctx, "", storage.GetOptions{}, nil)
		},
		"list": func(ctx context.Context) error {
			_, err := timeoutStorage{hangingStorage{}, &objectdb.Watchdog{}}.GetCurrentResourceVersion(ctx)
			return err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			err := read(ctx)
			after, hasDelay := apierrors.SuggestsClientDelay(err)
			if !apierrors.IsServiceUnavailable(err) || !hasDelay || after < 1 || ctx.Err() != nil {
				t.Errorf("%s: got %v with Retry-After %d, want 503 with Retry-After before the deadline", name, err, after)
			}
			cancel()
			if err := read(ctx); !errors.Is(err, context.Canceled) {
				t.Errorf("canceled %s: %v, want context.Canceled", name, err)
			}
		})
	}
}

// A list reaches the store if the cache has lost its watch. After two failures, kubectl must stop retrying.
func TestLastingOutageNamesTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := timeoutStorage{hangingStorage{}, &objectdb.Watchdog{Store: "PostgreSQL"}}
		ctx, cancel := context.WithTimeout(workspaces.With(t.Context(), "one"), 15*time.Second)
		defer cancel()
		for _, wantRetry := range []bool{true, false} {
			err := s.GetList(ctx, "", storage.ListOptions{ResourceVersion: "0"}, nil)
			require.True(t, apierrors.IsServiceUnavailable(err), "got %v, want 503", err)
			require.ErrorContains(t, err, "PostgreSQL")
			_, retry := apierrors.SuggestsClientDelay(err)
			require.Equal(t, wantRetry, retry)
		}
	})
}

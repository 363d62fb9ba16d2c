package repostore

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/storage"
)

// silent is an etcd that is away.
type silent struct{ storage.Interface }

// Get implements storage.Interface.
func (silent) Get(ctx context.Context, _ string, _ storage.GetOptions, _ runtime.Object) error {
	<-ctx.Done()
	return ctx.Err()
}

// GetCurrentResourceVersion implements storage.Interface.
func (silent) GetCurrentResourceVersion(ctx context.Context) (uint64, error) {
	<-ctx.Done()
	return 0, ctx.Err()
}

// While etcd is away a read is 503 with Retry-After, long before its own time is over. A client
// that goes is told nothing.
func TestReadsWithoutEtcd(t *testing.T) {
	for name, read := range map[string]func(context.Context) error{
		"get": func(ctx context.Context) error {
			return timeoutStorage{silent{}}.Get(ctx, "", storage.GetOptions{}, nil)
		},
		"list": func(ctx context.Context) error {
			_, err := timeoutStorage{silent{}}.GetCurrentResourceVersion(ctx)
			return err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			err := read(ctx)
			after, told := apierrors.SuggestsClientDelay(err)
			if !apierrors.IsServiceUnavailable(err) || !told || after < 1 || ctx.Err() != nil {
				t.Errorf("%s: %v, retry after %d", name, err, after)
			}
			cancel()
			if err := read(ctx); !errors.Is(err, context.Canceled) {
				t.Errorf("%s that was given up: %v", name, err)
			}
		})
	}
}

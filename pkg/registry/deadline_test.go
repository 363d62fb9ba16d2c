package registry

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/registry/rest"
)

func TestDeletingACollectionSaysWhenItRunsOutOfTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		validate := beforeDeadline(ctx, rest.ValidateAllObjectFunc)
		for range 53 {
			time.Sleep(time.Second)
			require.NoError(t, validate(ctx, nil))
		}
		time.Sleep(2 * time.Second)
		err := validate(ctx, nil)
		require.ErrorContains(t, err, "repeat it to delete the rest")
		_, retried := apierrors.SuggestsClientDelay(err)
		require.True(t, retried)
	})
}

func TestDeletingACollectionLeavesTimeForItsSlowestObject(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		validate := beforeDeadline(ctx, rest.ValidateAllObjectFunc)
		for range 3 {
			require.NoError(t, validate(ctx, nil))
			time.Sleep(14 * time.Second)
		}
		require.ErrorContains(t, validate(ctx, nil), "repeat it to delete the rest")
	})
}

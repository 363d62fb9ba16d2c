package backup

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"

	hostingv1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestBackupsShareTheFreeSpaceOfTheirHost(t *testing.T) {
	const own, data = "did:web:own.example.com", "rows"
	free := map[string]resource.Quantity{"small": resource.MustParse("9Gi"), "large": resource.MustParse("90Gi")}
	w := newWorld(t)
	w.r.Offers = func(string) []hostingv1.ComputeOffer {
		return []hostingv1.ComputeOffer{{Status: hostingv1.ComputeOfferStatus{DID: own, FreeStorage: free}}}
	}
	serve := func(name, host string) {
		w.serve(name, data, func(c *v1alpha1.ComputeContract) {
			c.Status.Winner = host
			c.Spec.Backup.Repository = name + "/guest"
		})
	}
	serve("a", own)
	serve("b", own)
	serve("elsewhere", "did:web:other.example.com")
	require.Nil(t, w.guests["elsewhere"].MaxSpool)
	require.Equal(t, new(int64(4<<30)), w.guests["b"].MaxSpool)

	w.guests["a"].Before = func(ctx context.Context, method string) (err error) {
		if method == "Backup" {
			_, err = w.r.Reconcile(ctx, Key{Name: "b"})
		}
		return err
	}
	w.wait(time.Hour)
	require.Equal(t, new(int64(4<<30-len(data)/2)), w.guests["b"].MaxSpool)

	free["small"] = resource.Quantity{}
	w.wait(time.Hour)
	require.Equal(t, new(int64(0)), w.guests["a"].MaxSpool)
}

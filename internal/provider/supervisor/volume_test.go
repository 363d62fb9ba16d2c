package supervisor

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// In this test, the volume with the guests is mounted after the provider has started. Notify must
// report the deployments on the volume, so that orphans are found. The volume is then unmounted
// again. Delete must fail instead of writing a ledger to the mount point.
func TestVolumeAppearsAndDisappears(t *testing.T) {
	w := newWorld(t)
	first := w.provider(stopping)
	if err := apply(t, first, deployment(), 1); err != nil {
		t.Fatal(err)
	}
	w.await(first, v1alpha1.GuestRunning)
	w.close(first)
	move := func(from, to string) {
		t.Helper()
		if err := os.Rename(filepath.Join(w.dir, from), filepath.Join(w.dir, to)); err != nil {
			t.Fatal(err)
		}
	}
	move("deployments", "hidden")
	p := w.provider()
	defer w.close(p)
	var reported atomic.Bool
	defer p.Notify(func(r provider.Ref) { reported.Store(r == ref) })()
	move("hidden", "deployments")
	testwait.Until(t, "Notify to report the ledger", func() error {
		if !reported.Load() {
			return errors.New("not reported")
		}
		return nil
	})
	move("deployments", "hidden")
	if err := p.Delete(t.Context(), ref, 2); !errors.Is(err, provider.ErrStorageUnavailable) {
		t.Errorf("Delete returned %v, want ErrStorageUnavailable", err)
	}
}

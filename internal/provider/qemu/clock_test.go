//go:build e2e

package qemu_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testmachine"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// pauseTime is how long a machine stays paused. The machine's clock falls behind by the same
// amount.
const pauseTime = 20 * time.Second

func TestTheClockIsCorrectedAfterAPause(t *testing.T) {
	dir := testmachine.SmallDisk(t, "256m")
	r, p := testmachine.Rent(t, dir, "web", workload(t)), start(t, dir)
	g := testmachine.Run(t, p, r.Deployment, 1, v1alpha1.GuestRunning)
	checkClockAfterPause(t, dir, p, r, &g)
}

// checkClockAfterPause pauses a machine by filling the file system at dir. It then frees the space,
// and checks that the guest corrects its clock.
func checkClockAfterPause(t *testing.T, dir string, p *supervisor.Provider, r *testmachine.Rented, g *provider.Guest) {
	t.Helper()
	filler := filepath.Join(dir, "filler")
	if err := exec.CommandContext(t.Context(), "dd", "if=/dev/zero", "of="+filler, "bs=1M").Run(); err == nil {
		t.Fatal("the disk is not full")
	}
	written := make(chan error, 1)
	go func() {
		_, err := r.Shell(g, "$(command -v busybox) dd if=/dev/urandom of=/root/file bs=1M count=4 conv=fsync")
		written <- err
	}()
	r.Await(p, "a pause", func(g *provider.Guest) bool { return g.Reason == provider.CodeHostDiskFull })
	time.Sleep(pauseTime)
	must(t, os.Remove(filler))
	must(t, <-written)

	testwait.Until(t, "the correction of the clock", func() error {
		before := time.Now()
		output, err := r.Shell(g, "$(command -v busybox) date +%s")
		must(t, err)
		seconds, err := strconv.ParseInt(strings.TrimSpace(output), 10, 64)
		must(t, err)
		if got := time.Unix(seconds, 0); got.Before(before.Add(-pauseTime/4)) || got.After(time.Now().Add(pauseTime/4)) {
			return fmt.Errorf("the guest's time is %s, want %s", got, before)
		}
		return nil
	})
}

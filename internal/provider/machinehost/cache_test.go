package machinehost

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/provider/qemu/vm"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// stalling starts an image server that stalls after sending 2 of 8 MiB. It returns the image and a
// counter of the requests that the server receives.
func stalling(t *testing.T) (*image, *atomic.Int32) {
	t.Helper()
	requests := &atomic.Int32{}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		w.Header().Set("Content-Length", fmt.Sprint(8<<20))
		_, _ = w.Write(make([]byte, 2<<20))
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	t.Cleanup(s.Close)
	i, err := parseImage(s.URL + "/image#sha256=" + strings.Repeat("0", 64))
	if err != nil {
		t.Fatal(err)
	}
	return i, requests
}

func TestADownloadReportsProgressAndEndsWithTheProvider(t *testing.T) {
	i, requests := stalling(t)
	c := newCache(t.TempDir(), Format{}, func() ([]string, error) { return nil, nil })
	testwait.Until(t, "progress", func() error {
		err := c.ensure(i)
		if pending, ok := errors.AsType[*provider.PendingError](err); !ok || pending.Progress != "2 of 8 MiB received" {
			return fmt.Errorf("got %w, want a PendingError with 2 of 8 MiB", err)
		}
		return nil
	})
	stopped, stop := context.WithCancel(t.Context())
	stop()
	c.run(stopped)
	if left, err := os.ReadDir(c.dir); err != nil || len(left) > 0 || requests.Load() != 1 {
		t.Errorf("after %d requests, the cache contains %v (error %v), want 1 request and no files", requests.Load(), left, err)
	}
}

func TestAStalledDownloadFails(t *testing.T) {
	i, _ := stalling(t)
	c := newCache(t.TempDir(), Format{}, nil)
	c.stallTimeout = 50 * time.Millisecond
	testwait.Until(t, "a failure", func() error {
		err := c.ensure(i)
		if code, _ := provider.CodeOf(err); code != provider.CodeImageUnavailable || !strings.Contains(err.Error(), "received nothing") {
			return fmt.Errorf("got %w, want ImageUnavailable for a stalled download", err)
		}
		return nil
	})
}

func TestOnlyUnusedImagesExpire(t *testing.T) {
	dir := t.TempDir()
	c := newCache(filepath.Join(dir, "images"), Format{Extension: ".qcow2", Base: vm.Base}, func() ([]string, error) { return supervisor.GuestDirs(dir) })
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(path string, content []byte) string {
		must(os.MkdirAll(filepath.Dir(path), 0o700))
		must(os.WriteFile(path, content, 0o600))
		return path
	}
	cached := func(digit string) string { return write(c.path(&image{digest: strings.Repeat(digit, 64)}), nil) }
	linked, legacy, unused := cached("1"), cached("2"), cached("3")
	partial, foreign := write(filepath.Join(c.dir, partialPrefix+"1"), nil), write(filepath.Join(c.dir, "debian.qcow2"), nil)
	expect := func(after time.Duration, fails bool, want map[string]bool) {
		t.Helper()
		if err := c.expire(time.Now().Add(after)); (err != nil) != fails {
			t.Fatalf("after %s, expire returned %v, want failure = %t", after, err, fails)
		}
		for path, kept := range want {
			if _, err := os.Stat(path); (err == nil) != kept {
				t.Errorf("after %s, Stat(%s) returned %v, want kept = %t", after, path, err, kept)
			}
		}
	}
	const day = 24 * time.Hour
	expect(30*day, true, map[string]bool{unused: true}) // the guests' volume may not be mounted

	guests := filepath.Join(dir, "deployments", "default", "web", "guests")
	write(filepath.Join(guests, "new", "disk.qcow2"), nil)
	must(os.Symlink(linked, filepath.Join(guests, "new", "base.qcow2")))
	header := append([]byte("QFI\xfb"), make([]byte, 28)...)
	binary.BigEndian.PutUint64(header[8:], 32)
	binary.BigEndian.PutUint32(header[16:], uint32(len(legacy)))
	write(filepath.Join(guests, "old", "disk.qcow2"), append(header, legacy...))
	expect(day, false, map[string]bool{unused: true, partial: false})
	expect(30*day, false, map[string]bool{linked: true, legacy: true, foreign: true, unused: false})

	kept := filepath.Join(dir, "kept", "default")
	must(os.MkdirAll(kept, 0o700))
	must(os.Rename(filepath.Join(guests, "new"), filepath.Join(kept, "web")))
	must(os.RemoveAll(guests))
	expect(31*day, false, map[string]bool{legacy: true})
	expect(40*day, false, map[string]bool{linked: true, legacy: false})

	must(os.RemoveAll(kept))
	expect(48*day, false, map[string]bool{linked: false})
}

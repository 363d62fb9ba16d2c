package machinehost

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// settle makes the cache check an image's availability now, and waits for the result. It returns
// the problem that the check found, if any.
func settle(c *cache, i *image) provider.Problem {
	c.running.Wait()
	c.availabilityOf(i).next = time.Time{}
	_ = c.available(i) // it is the result of the previous attempt
	c.running.Wait()
	if err := c.available(i); err != nil {
		return imageProblem("", err)
	}
	return provider.Problem{}
}

func TestAnImageIsCheckedBeforeAGuestNeedsIt(t *testing.T) {
	var status, requests, downloads atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1); r.Header.Get("Range") == "" {
			downloads.Add(1)
		}
		w.WriteHeader(int(status.Load()))
	}))
	defer s.Close()
	i, err := parseImage(s.URL + "/image?token=secret#sha256=" + strings.Repeat("0", 64))
	require.NoError(t, err)
	c := newCache(t.TempDir(), Format{}, nil)
	for _, step := range []struct {
		status int32
		code   string
	}{{404, provider.CodeImageUnknown}, {503, provider.CodeImageUnavailable}, {206, ""}} {
		status.Store(step.status)
		problem := settle(c, i)
		require.Equal(t, step.code, problem.Code)
		require.NotContains(t, problem.Message, "secret")
	}
	require.Equal(t, [2]int32{3, 0}, [2]int32{requests.Load(), downloads.Load()}, "requests and downloads")

	// This download fails because of a wrong checksum. The next availability check must download
	// the whole image again. A probe request could not show whether the checksum is now correct.
	require.Error(t, c.ensure(i))
	require.Contains(t, settle(c, i).Message, "has sha256")
	require.EqualValues(t, 2, downloads.Load())

	s.Close()
	problem := settle(c, i)
	require.Equal(t, provider.CodeImageUnavailable, problem.Code)
	require.Equal(t, "cannot download "+s.URL+"/image (connection refused): check this host's network and the image's source", problem.Message)
}

func TestADownloadLeavesTheFloorFree(t *testing.T) {
	i, _ := stalling(t)
	c := newCache(t.TempDir(), Format{}, nil)
	c.space = func(string) (freespace.Space, error) { return freespace.Space{Total: 100 << 30, Free: 516 << 20}, nil }
	testwait.Until(t, "a failure", func() error {
		if code, _ := provider.CodeOf(c.ensure(i)); code != provider.CodeHostDiskFull {
			return fmt.Errorf("got %s, want HostDiskFull", code)
		}
		return nil
	})
	left, err := os.ReadDir(c.dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

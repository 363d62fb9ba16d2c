package machinehost

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

const (
	// probeTimeout limits the request that checks whether an image can be downloaded.
	probeTimeout = 15 * time.Second
	// probeInterval is the time between checks of an image that is available but has not been
	// downloaded yet.
	probeInterval = 10 * time.Minute
	// The delay after a failed attempt starts at firstRetry and doubles up to lastRetry. If the
	// attempt downloaded more than costlyBytes, the delay starts at lastRetry and doubles up to
	// lastCostlyRetry.
	firstRetry, lastRetry, lastCostlyRetry = 2 * time.Second, 30 * time.Second, time.Hour
	costlyBytes                            = 1 << 20
	// maxCause limits the part of a message that a remote server can influence.
	maxCause = 600
)

// HostProblem describes an error that prevents all guests from starting.
func HostProblem(code string, err error) *provider.Problem {
	return &provider.Problem{Code: code, Message: printable.Excerpt(err.Error(), maxCause)}
}

// imageProblem describes an error of an image.
func imageProblem(source string, err error) provider.Problem {
	if problem, ok := errors.AsType[*provider.Problem](err); ok {
		return provider.Problem{Code: problem.Code, Message: problem.Message, Image: source}
	}
	if refused, ok := errors.AsType[*provider.RefusedError](err); ok {
		err = refused.Err
	}
	return provider.Problem{
		Code: provider.CodeImageUnknown, Image: source,
		Message: printable.Excerpt(err.Error(), maxCause) + ": correct the image's source in the offer, or restore the image",
	}
}

// fetchError adds a diagnostic code to the error of a download. It also normalizes the message, so
// that repeated attempts produce the same text.
func fetchError(i *image, err error) error {
	if _, refused := provider.CodeOf(err); refused || err == nil {
		return err
	}
	code, remedy := provider.CodeImageUnavailable, "check this host's network and the image's source"
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		code, remedy = provider.CodeHostDiskFull, "free some space on the guests' volume"
	case errors.Is(err, syscall.EROFS):
		code, remedy = provider.CodeHostDiskReadOnly, "mount the guests' volume read-write"
	}
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		err = errors.New("the name " + lookup.Name + " cannot be resolved")
	} else if errno, ok := errors.AsType[syscall.Errno](err); ok {
		err = errno
	}
	for errors.Unwrap(err) != nil { // The outer errors contain the complete URL, and ports that vary.
		err = errors.Unwrap(err)
	}
	return &provider.Problem{Code: code, Message: fmt.Sprintf("cannot download %s (%s): %s", i, printable.Excerpt(err.Error(), maxCause), remedy)}
}

// availability records whether the source of an uncached image is reachable.
type availability struct {
	err error
	// next is the time of the next attempt, and delay is the current backoff.
	next  time.Time
	delay time.Duration
	// The probing field is true while a probe is running. The downloadFailed field is true if the
	// last error came from a download. A successful probe does not clear such an error, because a
	// probe reads only the first byte of the image.
	probing, downloadFailed bool
}

// record stores the result of an attempt and schedules the next attempt. The last argument is the
// number of bytes that the attempt downloaded.
func (a *availability) record(err error, received int64) {
	switch a.err = err; {
	case err == nil:
		a.delay, a.next = 0, time.Now().Add(probeInterval)
		return
	case received > costlyBytes:
		a.delay = min(max(2*a.delay, lastRetry), lastCostlyRetry)
	default:
		a.delay = min(max(2*a.delay, firstRetry), lastRetry)
	}
	a.next = time.Now().Add(a.delay)
}

// availabilityOf returns the entry of an image. The caller must hold c.mu.
func (c *cache) availabilityOf(i *image) *availability {
	if c.sources[i.key()] == nil {
		c.sources[i.key()] = &availability{}
	}
	return c.sources[i.key()]
}

// available returns the error from the last attempt to reach an image. If another
// attempt is due, the method starts it in the background. That attempt downloads the image only if
// a guest has already requested the image.
func (c *cache) available(i *image) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, err := os.Stat(c.path(i)); !errors.Is(err, fs.ErrNotExist) {
		return nil // The provider itself reports a broken volume.
	}
	a, d := c.availabilityOf(i), c.downloads[i.key()]
	switch {
	case a.probing, d != nil && d.err == nil, time.Now().Before(a.next), c.ctx.Err() != nil:
	case a.downloadFailed:
		c.start(i)
	default:
		a.probing = true
		c.running.Go(func() {
			err := fetchError(i, probe(c.ctx, i))
			c.mu.Lock()
			defer c.mu.Unlock()
			if a.probing = false; !a.downloadFailed {
				a.record(err, 0)
			}
		})
	}
	return a.err
}

// probe checks that the source of an image exists. Some servers refuse HEAD, so it requests the first byte.
func probe(ctx context.Context, i *image) error {
	if i.from.Scheme == "file" {
		if _, err := os.Stat(i.from.Path); err != nil {
			return provider.Refuse(provider.CodeImageUnknown, err)
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	response, err := i.get(ctx, http.Header{"Range": {"bytes=0-0"}})
	if err != nil {
		return err
	}
	return response.Body.Close()
}

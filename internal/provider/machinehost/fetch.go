package machinehost

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/util/freespace"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// fetchTimeout limits the duration of a download. stallTimeout limits how long a download may
// receive no data.
const (
	fetchTimeout = 2 * time.Hour
	stallTimeout = time.Minute
)

// download is one attempt to fetch an image.
type download struct {
	// received and total are in bytes. total is not positive if it is unknown.
	received, total atomic.Int64
	// stalled is a timer that cancels the download when it fires. It is reset whenever data
	// arrives.
	stalled      *time.Timer
	stallTimeout time.Duration
	// space measures the file system that contains dir, the directory to which the image is
	// written.
	dir   string
	space func(dir string) (freespace.Space, error)

	// err and failedAt are guarded by the cache's lock.
	err      error
	failedAt time.Time
}

// Write implements io.Writer. It counts the bytes, and fails if the rest of the image would fill the disk.
func (d *download) Write(p []byte) (int, error) {
	remaining := max(0, d.total.Load()-d.received.Add(int64(len(p))))
	if space, err := d.space(d.dir); err == nil && space.Total > 0 && space.Usable() < remaining && !machine.DeleteSpares(d.dir) {
		return 0, syscall.ENOSPC
	}
	d.stalled.Reset(d.stallTimeout)
	return len(p), nil
}

func (d *download) progress() string {
	if total := d.total.Load(); total > 0 {
		return fmt.Sprintf("%d of %d MiB received", d.received.Load()>>20, total>>20)
	}
	return fmt.Sprintf("%d MiB received", d.received.Load()>>20)
}

// fetch downloads and verifies an image, and then moves it into the cache.
func (c *cache) fetch(ctx context.Context, i *image, d *download) error {
	ctx, cancel := context.WithTimeoutCause(ctx, fetchTimeout, fmt.Errorf("the download took more than %s", fetchTimeout))
	defer cancel()
	reading, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	d.stalled = time.AfterFunc(d.stallTimeout, func() { abort(fmt.Errorf("the download received nothing for %s", d.stallTimeout)) })
	defer d.stalled.Stop()
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return err
	}
	out, err := os.CreateTemp(c.dir, partialPrefix)
	if err != nil {
		return err
	}
	defer os.Remove(out.Name()) //nolint:errcheck // on success, the file has been renamed
	sum := i.newHash()
	err = d.read(reading, i, io.MultiWriter(out, sum, d))
	if err != nil && reading.Err() != nil {
		err = context.Cause(reading)
	}
	if err := cmp.Or(err, out.Sync(), out.Close()); err != nil {
		return err
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != i.digest {
		return provider.Refuse(provider.CodeImageUnknown, fmt.Errorf("%s has %s %s, not %s", i, i.algorithm, got, i.digest))
	}
	if err := c.format.Import(ctx, out.Name()); errors.Is(err, syscall.ENOSPC) {
		return err
	} else if err != nil {
		return provider.Refuse(provider.CodeImageUnknown, fmt.Errorf("%s: %w", i, err))
	}
	return os.Rename(out.Name(), c.path(i))
}

// read copies the image to out.
func (d *download) read(ctx context.Context, i *image, out io.Writer) error {
	if i.from.Scheme == "file" {
		in, err := os.Open(i.from.Path)
		if err != nil {
			return provider.Refuse(provider.CodeImageUnknown, err)
		}
		defer in.Close()                                          //nolint:errcheck // only read
		defer context.AfterFunc(ctx, func() { _ = in.Close() })() // Closing the file interrupts the copy.
		if info, err := in.Stat(); err == nil {
			d.total.Store(info.Size())
		}
		_, err = io.Copy(out, in)
		return err
	}
	response, err := i.get(ctx, http.Header{})
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // only read
	d.total.Store(response.ContentLength)
	_, err = io.Copy(out, response.Body)
	return err
}

// get requests the image from its server, and returns the response if it is successful.
func (i *image) get(ctx context.Context, header http.Header) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, i.from.String(), http.NoBody)
	if err != nil {
		return nil, err
	}
	request.Header = header
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode == http.StatusOK || response.StatusCode == http.StatusPartialContent {
		return response, nil
	}
	_ = response.Body.Close() // only the status matters
	if response.StatusCode == http.StatusNotFound || response.StatusCode == http.StatusGone {
		return nil, provider.Refuse(provider.CodeImageUnknown, fmt.Errorf("%s: %s", i, response.Status))
	}
	return nil, errors.New(response.Status)
}

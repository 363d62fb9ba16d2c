package repository

import (
	"context"
	"slices"
	"time"
)

// maxUploads limits the packs that a Writer sends while it fills the next one. More would only share a slow uplink.
const maxUploads = 6

// slowUpload is the duration from which a Writer sends one pack at a time. Uploads that shared such a link could all
// exceed the storage's timeout for a request.
const slowUpload = time.Minute

// An upload is a pack on its way to the storage. Its duration and its error are valid once done is closed.
type upload struct {
	pack *pack
	data []byte
	// paid is what the upload has taken from the memory budget.
	paid   int64
	cancel context.CancelFunc
	done   chan struct{}
	took   time.Duration
	err    error
}

func (u *upload) ended() bool {
	select {
	case <-u.done:
		return true
	default:
		return false
	}
}

// startUpload empties a buffer. The upload outlives ctx, because the call that fills a pack does not wait for it. If the
// budget is used up or the link is slow, startUpload waits.
func (w *Writer) startUpload(ctx context.Context, b *packBuffer) error {
	if len(b.entries) == 0 {
		return nil
	}
	if err := ctx.Err(); err != nil {
		w.fail(err)
		return err
	}
	background, cancel := context.WithCancel(context.WithoutCancel(ctx))
	u := &upload{cancel: cancel, done: make(chan struct{})}
	u.pack, u.data = b.finish(w.repo.key)
	for _, e := range u.pack.entries {
		w.buffered[e.handle] = bufferedBlob{e, u}
	}
	*b, w.uploads = packBuffer{}, append(w.uploads, u)
	go func() {
		defer close(u.done)
		began := w.repo.clock.Now()
		u.err = w.repo.backend.Save(background, fileName(dataDir, u.pack.id), u.data)
		u.took = w.repo.clock.Since(began)
	}()
	if cost := int64(cap(u.data) + len(u.data)); !w.slow && budget.TryAcquire(cost) { // S3 sends a copy.
		u.paid = cost
		return nil
	}
	return w.awaitUploads(ctx, 0)
}

// awaitUploads records the uploads that have ended, and waits until at most limit uploads remain.
func (w *Writer) awaitUploads(ctx context.Context, limit int) error {
	for len(w.uploads) > limit || len(w.uploads) > 0 && w.uploads[0].ended() {
		stop := context.AfterFunc(ctx, w.uploads[0].cancel)
		err := w.finishOldestUpload()
		stop()
		if err != nil {
			w.fail(err)
			return err
		}
	}
	return nil
}

// abortUploads keeps the packs that have arrived, so that Close can index them.
func (w *Writer) abortUploads() {
	for _, u := range w.uploads {
		u.cancel()
	}
	for len(w.uploads) > 0 {
		_ = w.finishOldestUpload() // An earlier error is the cause.
	}
}

func (w *Writer) finishOldestUpload() error {
	u := w.uploads[0]
	<-u.done
	u.cancel()
	budget.Release(u.paid)
	if w.uploads = slices.Delete(w.uploads, 0, 1); u.err != nil {
		return u.err
	}
	w.slow = u.took >= slowUpload
	w.unindexed.addPack(u.pack)
	for _, e := range u.pack.entries {
		delete(w.buffered, e.handle)
	}
	return nil
}

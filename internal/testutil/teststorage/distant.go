package teststorage

import (
	"context"
	"fmt"
	"hash/crc32"
	"path"
	"time"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

// RoundTrip is the delay of each request during RoundTrips.
const RoundTrip = time.Millisecond

// Bucket is a Memory that lists ETags, as S3 does.
type Bucket struct{ *Memory }

// List implements storage.Backend.
func (b Bucket) List(ctx context.Context, dir string) ([]storage.File, error) {
	list, err := b.Memory.List(ctx, dir)
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range list {
		list[i].ETag = fmt.Sprintf("%x", crc32.ChecksumIEEE(b.files[path.Join(dir, list[i].Name)]))
	}
	return list, err
}

// RoundTrips returns the length of an operation's longest chain of requests, in which each request begins after the previous
// one has ended. It replaces the fault. Call it inside synctest.Test, whose clock makes the result independent of the machine.
func (m *Memory) RoundTrips(operation func()) int {
	m.SetFault(func(Op, string) error {
		time.Sleep(RoundTrip)
		return nil
	})
	defer m.SetFault(nil)
	began := time.Now()
	operation()
	return int(time.Since(began) / RoundTrip)
}

//go:build e2e

package services

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	writeInterval = 500 * time.Millisecond
	retryInterval = 500 * time.Millisecond
	// requestTimeout abandons a connection to a guest that is fenced or gone.
	requestTimeout = 30 * time.Second
)

// A client writes rows without end. It tries every guest that has an address, so it notices a guest that
// serves too early or too late.
type client struct {
	w        *world
	password string

	mu sync.Mutex
	// addresses contains the service's address in each guest. published is the one in the Infra's status.
	addresses map[types.UID]string
	published string
	lastRow   int
	writes    []write
}

// A write is a row that the service has acknowledged.
type write struct {
	row                int
	guest              types.UID
	sent, acknowledged time.Time
	// published is true if an ordinary client knew the guest's address.
	published bool
	fate      fate
}

// A fate says whether the service must still have a row.
type fate int

const (
	kept fate = iota
	eitherWay
	discarded
)

func startClient(t testing.TB, w *world, password string) *client {
	c := &client{w: w, password: password}
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	tasks.Go(func() {
		known := map[types.UID]bool{}
		for ctx := t.Context(); ctx.Err() == nil; time.Sleep(retryInterval) {
			for guest := range c.discover(ctx) {
				if !known[guest] {
					known[guest] = true
					tasks.Go(func() { c.writeTo(ctx, guest) })
				}
			}
		}
	})
	return c
}

func serviceAddress(endpoints []v1alpha1.ContractEndpoint) string {
	for _, e := range endpoints {
		if e.Name != "ssh" {
			return net.JoinHostPort(e.Address, fmt.Sprint(e.Port))
		}
	}
	return ""
}

// discover updates the addresses, and returns them.
func (c *client) discover(ctx context.Context) map[types.UID]string {
	list, err := c.w.api.ComputeContracts().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil
	}
	addresses, published := map[types.UID]string{}, ""
	for _, cc := range list.Items {
		if !cc.Status.Phase.Finished() {
			addresses[cc.UID] = serviceAddress(cc.Status.Endpoints)
		}
	}
	if infra, err := c.w.api.Infras().Get(ctx, c.w.name, metav1.GetOptions{}); err == nil && len(infra.Status.Guests) > 0 {
		published = serviceAddress(infra.Status.Guests[0].Endpoints)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.addresses, c.published = addresses, published
	return addresses
}

func (c *client) connect(ctx context.Context, guest types.UID) (connection, error) {
	c.mu.Lock()
	address := c.addresses[guest]
	c.mu.Unlock()
	if address == "" {
		return nil, errors.New("the guest has no address")
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return c.w.connect(ctx, address, c.password)
}

func (c *client) writeTo(ctx context.Context, guest types.UID) {
	for ; ctx.Err() == nil; time.Sleep(retryInterval) {
		if conn, err := c.connect(ctx, guest); err == nil {
			for c.insert(ctx, conn, guest) == nil {
				time.Sleep(writeInterval)
			}
			conn.close()
		}
	}
}

func (c *client) insert(ctx context.Context, conn connection, guest types.UID) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	c.mu.Lock()
	c.lastRow++
	w := write{row: c.lastRow, guest: guest, sent: time.Now()}
	c.mu.Unlock()
	if err := conn.insert(ctx, w.row); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	w.acknowledged, w.published = time.Now(), c.addresses[guest] == c.published
	c.writes = append(c.writes, w)
	return nil
}

// since returns the writes that were acknowledged after a time.
func (c *client) since(begin time.Time) []write {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.writes), func(w write) bool { return w.acknowledged.Before(begin) })
}

// awaitWrites waits until a guest has accepted more writes at the published address.
func (c *client) awaitWrites(t testing.TB, guest types.UID) {
	t.Helper()
	c.await(t, func(w write) bool { return w.guest == guest && w.published })
}

// await waits for four more writes that match, and returns the guest of the first.
func (c *client) await(t testing.TB, matches func(write) bool) types.UID {
	t.Helper()
	begin := time.Now()
	var writes []write
	eventually(t, "the service accepts writes", func() error {
		if writes = slices.DeleteFunc(c.since(begin), func(w write) bool { return !matches(w) }); len(writes) < 4 {
			return fmt.Errorf("got %d", len(writes))
		}
		return nil
	})
	return writes[0].guest
}

// A span is the time during which a backup ran.
type span struct{ begin, end time.Time }

// discardAfter expects that a guest's writes after a backup are lost.
func (c *client) discardAfter(guest types.UID, backup span) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, w := range c.writes {
		switch {
		case w.guest != guest:
		case w.sent.After(backup.end):
			c.writes[i].fate = discarded
		case w.acknowledged.After(backup.begin):
			c.writes[i].fate = eitherWay
		}
	}
}

// verify checks the rows and the setting in a guest.
func (c *client) verify(t testing.TB, guest types.UID) {
	t.Helper()
	c.awaitWrites(t, guest)
	writes := c.since(time.Time{})
	conn, err := c.connect(t.Context(), guest)
	require.NoError(t, err)
	defer conn.close()
	rows, setting, err := conn.read(t.Context())
	require.NoError(t, err)
	if c.w.setting != "" {
		require.Equal(t, handSetting, setting, "the setting that was changed by hand")
	}
	slices.Sort(rows)
	var lost, revived []int
	for _, w := range writes {
		switch _, found := slices.BinarySearch(rows, w.row); {
		case w.fate == kept && !found:
			lost = append(lost, w.row)
		case w.fate == discarded && found:
			revived = append(revived, w.row)
		}
	}
	require.Empty(t, lost, "acknowledged rows are missing")
	require.Empty(t, revived, "discarded rows are present")
	t.Logf("the service has %d rows after %d acknowledged writes", len(rows), len(writes))
}

// servers returns the guests in the order in which they have served. Two guests that serve at once alternate.
func servers(writes []write) (guests []types.UID) {
	for _, w := range writes {
		guests = append(guests, w.guest)
	}
	return slices.Compact(guests)
}

// downtime returns the longest time between two writes at the published address.
func downtime(writes []write) (longest time.Duration) {
	writes = slices.DeleteFunc(slices.Clone(writes), func(w write) bool { return !w.published })
	for i := 1; i < len(writes); i++ {
		longest = max(longest, writes[i].acknowledged.Sub(writes[i-1].acknowledged))
	}
	return longest
}

// during returns the writes from just before an action until the world's guest has been verified.
func (c *client) during(t testing.TB, action func()) []write {
	t.Helper()
	begin := time.Now()
	c.awaitWrites(t, c.w.guest.UID)
	action()
	c.verify(t, c.w.guest.UID)
	return c.since(begin)
}

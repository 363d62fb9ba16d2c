package atproto

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
)

// ProbeSwap finds out whether the PDS honours swapRecord, on which every write of
// the storage stands: some don't. It tries to replace a record that does not
// exist, which an honest PDS refuses without writing anything. One that ignores
// the swap creates the record; it is deleted again, and the answer is false.
//
// Where it is honoured, a record is made and put again where none must exist: to some
// null is no condition, and the client then finds another one. That record is deleted, too.
func ProbeSwap(ctx context.Context, c *Client, collection string) (honoured bool, err error) {
	key := Key{Collection: collection, RKey: "swap-probe-" + strings.ToLower(rand.Text())}
	value := map[string]any{"$type": collection, "description": "Temporary record that tests compare-and-swap support. It can " +
		"be deleted."}
	id, err := recordcid.Of(map[string]any{"$type": collection})
	if err != nil {
		return false, fmt.Errorf("probe swap support of %s: %w", c.Host(), err)
	}
	for _, found := range []*atomic.Bool{&c.nullIgnored, &c.commitUntold, &c.refusalUntold} {
		found.Store(false)
	}
	refused, err := c.refuses(ctx, key, value, Swap{CID: id})
	if err == nil && refused {
		err = c.probeNull(ctx, key, value)
	}
	if err != nil {
		return false, fmt.Errorf("probe swap support of %s (record %s may be left behind): %w", c.Host(), key.Path(), err)
	}
	return refused, nil
}

// SwapMatchesLexicon tells whether ProbeSwap has found nothing that the client has to mind.
func (c *Client) SwapMatchesLexicon() bool {
	return !c.nullIgnored.Load() && !c.commitUntold.Load() && !c.refusalUntold.Load()
}

// probeNull finds out what a swapRecord of null is to the PDS, and whether it tells commits.
func (c *Client) probeNull(ctx context.Context, key Key, value map[string]any) error {
	first, err := c.put(ctx, key, value, Swap{}, "")
	if errors.Is(err, ErrUnknownOutcome) {
		err = errors.Join(err, c.remove(ctx, key))
	}
	if err != nil {
		return err
	}
	c.commitUntold.Store(first.Commit == nil)
	refused, err := c.refuses(ctx, key, map[string]any{"$type": value["$type"]}, Swap{})
	c.nullIgnored.Store(!refused)
	return errors.Join(err, c.remove(ctx, key))
}

// refuses tells whether a put whose condition isn't met is refused. To some that is an error of
// their own, so the record tells. What was written is removed.
func (c *Client) refuses(ctx context.Context, key Key, value map[string]any, swap Swap) (bool, error) {
	_, err := c.put(ctx, key, value, swap, "")
	if errors.Is(err, ErrInvalidSwap) {
		return true, nil
	}
	if err != nil && !errors.Is(err, ErrUnknownOutcome) {
		return false, err
	}
	if err == nil {
		return false, c.remove(ctx, key)
	}
	written, cerr := recordcid.Of(value)
	is, rerr := c.GetRecord(ctx, key)
	if errors.Is(rerr, ErrRecordNotFound) {
		c.refusalUntold.Store(true)
		return true, cerr
	}
	if err := errors.Join(cerr, rerr); err != nil {
		return false, errors.Join(err, c.remove(ctx, key))
	}
	if is.CID != written {
		return true, nil
	}
	return false, c.remove(ctx, key)
}

func (c *Client) remove(ctx context.Context, key Key) error {
	_, err := c.DeleteRecord(context.WithoutCancel(ctx), key, Swap{Any: true})
	return err
}

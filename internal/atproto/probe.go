package atproto

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"

	"socialweb.computer/infra-apiserver/internal/atproto/recordcid"
	"socialweb.computer/infra-apiserver/lexicons"
)

// ProbeSwap reports whether the PDS enforces swapRecord. Every write of the storage layer depends
// on swapRecord, but some PDSes ignore it. ProbeSwap tries to replace a record that does not exist.
// A correct PDS rejects that write. If the PDS creates the record instead, ProbeSwap deletes the
// record and returns false.
//
// If the PDS enforces swapRecord, ProbeSwap runs a second test with a temporary record, which it
// deletes afterwards. That test checks whether a null swapRecord prevents a record from being
// overwritten. If the PDS ignores the null, the client uses swapCommit whenever it creates a
// record.
func ProbeSwap(ctx context.Context, c *Client, collection string) (honoured bool, err error) {
	key := Key{Collection: collection, RKey: "swap-probe-" + strings.ToLower(rand.Text())}
	value := map[string]any{"$type": collection, "description": "Temporary record that tests compare-and-swap support. It can " +
		"be deleted."}
	id, err := recordcid.Of(map[string]any{"$type": collection})
	if err != nil {
		return false, fmt.Errorf("probe swap support of %s: %w", c.Host(), err)
	}
	for _, found := range []*atomic.Bool{&c.nullIgnored, &c.omitsCommit, &c.swapFailureIs5xx} {
		found.Store(false)
	}
	refused, err := c.rejectsPut(ctx, key, value, Swap{CID: id})
	if err == nil && refused {
		err = c.probeNull(ctx, key, value)
	}
	if err != nil {
		return false, fmt.Errorf("probe swap support of %s (record %s may be left behind): %w", c.Host(), key.Path(), err)
	}
	return refused, nil
}

// RequireSwap returns an error if the PDS cannot store this project's records. Commands call it before
// they save an account's credentials. If the test itself fails, it only writes a warning, because users
// must be able to log in during a rate limit or a migration. The server repeats the test.
func RequireSwap(ctx context.Context, c *Client, warnings io.Writer) error {
	honoured, err := ProbeSwap(ctx, c, lexicons.Probe)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, ErrInvalidRecord):
		return fmt.Errorf("%s %w, because it refuses their collections: use an account on another PDS (%w)", c.Host(), ErrUnsuitable, err)
	case err != nil:
		fmt.Fprintf(warnings, "Warning: it is unknown whether %s can store the records, and the server writes none until its own test has passed: %v\n", c.Host(), err)
		return nil
	case honoured:
		return nil
	}
	return fmt.Errorf("%s %w, because it ignores swapRecord, so concurrent edits would overwrite each other: "+
		"use an account on another PDS, such as the reference implementation", c.Host(), ErrUnsuitable)
}

// SwapMatchesLexicon reports whether ProbeSwap found no deviation that requires a workaround.
func (c *Client) SwapMatchesLexicon() bool {
	return !c.nullIgnored.Load() && !c.omitsCommit.Load() && !c.swapFailureIs5xx.Load()
}

// OmitsCommit reports whether ProbeSwap found that the responses to writes contain no commit.
func (c *Client) OmitsCommit() bool { return c.omitsCommit.Load() }

// probeNull tests whether the PDS enforces a null swapRecord, and whether its putRecord responses
// contain the commit.
func (c *Client) probeNull(ctx context.Context, key Key, value map[string]any) error {
	first, err := c.put(ctx, key, value, Swap{}, "")
	if errors.Is(err, ErrUnknownOutcome) {
		err = errors.Join(err, c.remove(ctx, key))
	}
	if err != nil {
		return err
	}
	c.omitsCommit.Store(first.Commit == nil)
	refused, err := c.rejectsPut(ctx, key, map[string]any{"$type": value["$type"]}, Swap{})
	if isPlainRefusal(err) {
		err = nil // Such a refusal does not name its cause, so the client does not rely on the null.
	}
	c.nullIgnored.Store(!refused)
	return errors.Join(err, c.remove(ctx, key))
}

// rejectsPut sends a putRecord call whose swap condition is false, and reports whether the PDS
// rejects the call. Some PDSes respond with an internal error. In that case, rejectsPut reads the
// record to find the outcome. If the write was applied, rejectsPut deletes the record.
func (c *Client) rejectsPut(ctx context.Context, key Key, value map[string]any, swap Swap) (bool, error) {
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
		c.swapFailureIs5xx.Store(true)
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

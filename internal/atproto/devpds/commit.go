package devpds

import (
	"context"

	"github.com/ipfs/go-cid"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds/firehose"
	"socialweb.computer/infra-apiserver/internal/atproto/devpds/repository"
)

// A commit has the same limits as in the reference PDS.
const (
	maxWrites     = 200
	maxEventBytes = 2_000_000
)

// write is one requested write.
type write struct {
	// action is create, update or delete.
	action string
	path   string
	// cid and data are the CID and the bytes of the new record.
	cid  cid.Cid
	data []byte
	// blob is the CID of a blob that the record refers to, if any.
	blob string
	// swap is the expected CID of the record. If swap is nil, the write is unconditional. If it
	// points to cid.Undef, the record must not exist.
	swap *cid.Cid
}

// commit applies the writes as one commit and publishes it. If swapCommit is nil, the commit is
// unconditional. If an error is returned, nothing has changed. The caller must hold r's lock.
func (s *Server) commit(ctx context.Context, r *repository.Repository, writes []write, swapCommit *cid.Cid) (*repository.Snapshot, error) {
	cur := r.Current()
	if len(writes) > maxWrites {
		return nil, invalidRequest("Too many writes. Max: 200")
	}
	if swapCommit != nil && !swapCommit.Equals(cur.Commit) {
		return nil, invalidSwap("Commit", cur.Commit.String())
	}
	if err := checkSwaps(cur, writes); err != nil {
		return nil, err
	}
	ops, err := netOps(cur, writes)
	if err != nil {
		return nil, err
	}
	for _, w := range writes { // this server stores no blobs, so every reference is invalid
		if w.blob != "" {
			return nil, badRequest("BlobNotFound", "Could not find blob: %s", w.blob)
		}
	}
	made, err := r.Commit(ctx, s.clock.Now(), ops)
	if err != nil {
		return nil, err
	}
	if err := s.publishCommit(ctx, r, made); err != nil {
		r.Discard()
		return nil, err
	}
	return made.Next, nil
}

// checkSwaps checks the swap condition of each write against the current records.
func checkSwaps(cur *repository.Snapshot, writes []write) error {
	for _, w := range writes {
		if w.swap == nil {
			continue
		}
		rec, exists := cur.Record(w.path)
		if exists != w.swap.Defined() || exists && !rec.CID.Equals(*w.swap) {
			return invalidSwap("Record", cidText(rec.CID))
		}
	}
	return nil
}

// netOps returns the net effect of applying the writes in order. The result has at most one
// operation per path, and omits operations that change nothing.
//
// As in the reference PDS, a write causes an internal error if it creates a record that already
// exists. So does a write that updates or deletes a missing record.
func netOps(cur *repository.Snapshot, writes []write) ([]repository.Op, error) {
	var ops []repository.Op
	at := map[string]int{} // path → index in ops
	for _, w := range writes {
		i, ok := at[w.path]
		if !ok {
			i = len(ops)
			at[w.path] = i
			rec, _ := cur.Record(w.path)
			ops = append(ops, repository.Op{Path: w.path, Prev: rec.CID, Value: rec.CID})
		}
		if ops[i].Value.Defined() == (w.action == "create") {
			return nil, internalError()
		}
		ops[i].Value, ops[i].Data = w.cid, w.data
	}
	kept := ops[:0]
	for _, o := range ops {
		if o.Value != o.Prev {
			kept = append(kept, o)
		}
	}
	return kept, nil
}

// publishCommit persists a commit and publishes its event. It fails if the event would be too
// large.
func (s *Server) publishCommit(ctx context.Context, r *repository.Repository, c *repository.Commit) error {
	size := 0
	for _, b := range c.Blocks {
		size += len(b.Data)
	}
	if size > maxEventBytes {
		return invalidRequest("Too many writes. Max event size: 2MB")
	}
	message, err := firehose.Commit(c)
	if err != nil {
		return err
	}
	return s.publish(ctx, change{repo: &c.Change}, []firehose.Message{message}, func() { r.Accept(c) })
}

// cidText formats a CID for an error message. An undefined CID is "null".
func cidText(c cid.Cid) string {
	if !c.Defined() {
		return "null"
	}
	return c.String()
}

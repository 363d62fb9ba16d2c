package firehose

import (
	"bytes"
	"fmt"
	"time"

	comatproto "github.com/bluesky-social/indigo/api/atproto"
	"github.com/bluesky-social/indigo/atproto/syntax"
	lexutil "github.com/bluesky-social/indigo/lex/util"
	"github.com/ipfs/go-cid"
	cbg "github.com/whyrusleeping/cbor-gen"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds/repository"
)

// Message is an event that has no sequence number yet. It is a function that takes a sequence
// number and a time, and returns the event's encoded frame.
type Message func(seq int64, at string) ([]byte, error)

// timeFormat is RFC 3339 with milliseconds.
const timeFormat = "2006-01-02T15:04:05.000Z"

// FormatTime formats a time for events and responses.
func FormatTime(t time.Time) string { return t.UTC().Format(timeFormat) }

// frame encodes a frame of com.atproto.sync.subscribeRepos, which is a header and a body in
// DAG-CBOR.
func frame(kind string, body cbg.CBORMarshaler) ([]byte, error) {
	var buf bytes.Buffer
	w := cbg.NewCborWriter(&buf)
	if err := writeHeader(w, kind); err != nil {
		return nil, err
	}
	if err := body.MarshalCBOR(w); err != nil {
		return nil, fmt.Errorf("encode %s: %w", kind, err)
	}
	return buf.Bytes(), nil
}

// writeHeader writes {t: kind, op: 1}, or {op: -1} for kind "".
func writeHeader(w *cbg.CborWriter, kind string) error {
	fields := uint64(2)
	if kind == "" {
		fields = 1
	}
	if err := w.WriteMajorTypeHeader(cbg.MajMap, fields); err != nil {
		return fmt.Errorf("encode header: %w", err)
	}
	pairs := []string{"t", kind}
	if kind == "" {
		pairs = nil
	}
	for _, s := range append(pairs, "op") {
		if err := writeText(w, s); err != nil {
			return err
		}
	}
	major, n := byte(cbg.MajUnsignedInt), uint64(1)
	if kind == "" {
		major, n = cbg.MajNegativeInt, 0 // -1
	}
	if err := w.WriteMajorTypeHeader(major, n); err != nil {
		return fmt.Errorf("encode header: %w", err)
	}
	return nil
}

// writeText writes a CBOR text string.
func writeText(w *cbg.CborWriter, s string) error {
	if err := w.WriteMajorTypeHeader(cbg.MajTextString, uint64(len(s))); err != nil {
		return fmt.Errorf("encode text: %w", err)
	}
	if _, err := w.WriteString(s); err != nil {
		return fmt.Errorf("encode text: %w", err)
	}
	return nil
}

// ErrorFrame encodes an error, which is the last frame of a connection.
func ErrorFrame(name, text string) ([]byte, error) {
	var buf bytes.Buffer
	w := cbg.NewCborWriter(&buf)
	if err := writeHeader(w, ""); err != nil {
		return nil, err
	}
	if err := w.WriteMajorTypeHeader(cbg.MajMap, 2); err != nil {
		return nil, fmt.Errorf("encode error: %w", err)
	}
	for _, s := range []string{"error", name, "message", text} {
		if err := writeText(w, s); err != nil {
			return nil, err
		}
	}
	return buf.Bytes(), nil
}

// InfoFrame encodes an #info message.
func InfoFrame(name, text string) ([]byte, error) {
	return frame("#info", &comatproto.SyncSubscribeRepos_Info{Name: name, Message: &text})
}

// Commit returns the #commit event for a commit.
func Commit(c *repository.Commit) (Message, error) {
	car, err := c.CAR()
	if err != nil {
		return nil, err
	}
	evt := comatproto.SyncSubscribeRepos_Commit{
		Repo: c.Next.DID, Commit: lexutil.LexLink(c.Next.Commit), Rev: c.Next.Rev,
		Blocks: car, Blobs: []lexutil.LexLink{}, Ops: []*comatproto.SyncSubscribeRepos_RepoOp{},
	}
	if c.Prev.Commit.Defined() {
		evt.Since, evt.PrevData = &c.Prev.Rev, link(c.Prev.Data)
	}
	for _, o := range c.Ops {
		evt.Ops = append(evt.Ops, &comatproto.SyncSubscribeRepos_RepoOp{
			Action: o.Action(), Path: o.Path, Cid: link(o.Value), Prev: link(o.Prev),
		})
	}
	return func(seq int64, at string) ([]byte, error) {
		evt.Seq, evt.Time = seq, at
		return frame("#commit", &evt)
	}, nil
}

// link converts a CID to a link field. It returns nil for an undefined CID.
func link(c cid.Cid) *lexutil.LexLink {
	if !c.Defined() {
		return nil
	}
	l := lexutil.LexLink(c)
	return &l
}

// Identity returns an #identity event.
func Identity(did, handle string) Message {
	return func(seq int64, at string) ([]byte, error) {
		return frame("#identity", &comatproto.SyncSubscribeRepos_Identity{Did: did, Handle: &handle, Seq: seq, Time: at})
	}
}

// Account returns an #account event. status is empty if the account is active.
func Account(did, status string) Message {
	return func(seq int64, at string) ([]byte, error) {
		evt := comatproto.SyncSubscribeRepos_Account{Did: did, Active: status == "", Seq: seq, Time: at}
		if status != "" {
			evt.Status = &status
		}
		return frame("#account", &evt)
	}
}

// Sync returns a #sync event, which contains only the commit block.
func Sync(s *repository.Snapshot) (Message, error) {
	if _, err := syntax.ParseTID(s.Rev); err != nil {
		return nil, fmt.Errorf("rev of %s: %w", s.DID, err)
	}
	car, err := s.CommitCAR()
	if err != nil {
		return nil, err
	}
	return func(seq int64, at string) ([]byte, error) {
		return frame("#sync", &comatproto.SyncSubscribeRepos_Sync{Did: s.DID, Rev: s.Rev, Blocks: car, Seq: seq, Time: at})
	}, nil
}

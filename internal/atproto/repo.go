package atproto

import "context"

// Record is one record as it is stored in the repository.
type Record struct {
	// CID is the string form of the record's content identifier (CIDv1, dag-cbor, sha-256). This
	// package verifies every Record against its CID before returning it.
	CID string
	// Value is the record in the atproto data model. It uses the types of indigo's package atdata:
	// string, bool, int64, nil, []any, map[string]any, CIDLink, Bytes and Blob. Unknown fields are
	// preserved.
	//
	// Value is nil if the record exists and matches its CID, but violates the data model. For
	// example, the record may not be a map, or it may contain a float or an integer of more than 64
	// bits. It is also nil if the record is too deep or too wide to be decoded.
	Value map[string]any
	// Unreadable says why Value is nil. It contains no text of the record.
	Unreadable error
}

// Commit identifies one state of a repository.
type Commit struct {
	// CID is the commit's content identifier.
	CID string
	// Rev is the repository's revision, a TID that compares as a string. It increases with every
	// write to any collection. Revs of different repositories are not comparable.
	Rev string
}

// Key identifies a record within its repository.
type Key struct {
	// Collection is an NSID.
	Collection string
	// RKey is the record key.
	RKey string
}

// Path returns the record's key in the repository's Merkle search tree, which is "collection/rkey".
func (k Key) Path() string { return k.Collection + "/" + k.RKey }

// Swap is the condition of a write.
type Swap struct {
	// Any makes the write unconditional. If it is true, CID is ignored.
	Any bool
	// CID is the expected current CID of the record. If it is empty, the record must not exist.
	CID string
}

// PutResult is the result of PutRecord.
type PutResult struct {
	// CID identifies the stored record. The PDS can change a record before storing it, for example
	// by adding $type. CID then differs from the CID of the value that was sent.
	CID string
	// Commit is nil if the PDS wrote nothing because the record already had this content. In that
	// case, the PDS did NOT check the swap condition.
	Commit *Commit
}

// ListedRecord is a record that ListRecords returns, together with its key.
type ListedRecord struct {
	RKey string
	Record
}

// Repo is one account's repository. All methods are safe for concurrent use and
// return errors that wrap the sentinels of this package.
type Repo interface {
	// DID returns the account's DID.
	DID() string
	// Host returns the base URL of the PDS, for use in messages and budgets.
	Host() string

	// GetRecord reads one record (com.atproto.repo.getRecord). It returns ErrRecordNotFound if the
	// repository exists but the record does not.
	GetRecord(ctx context.Context, key Key) (*Record, error)
	// ProveRecord returns one record and the commit at which the record was read
	// (com.atproto.sync.getRecord). It verifies the PDS's proof against the signed commit. A nil
	// record means that the record is proven absent.
	ProveRecord(ctx context.Context, key Key) (*Record, Commit, error)
	// LatestCommit returns the head of the repository (com.atproto.sync.getLatestCommit).
	LatestCommit(ctx context.Context) (Commit, error)
	// ListRecords returns one page of records in descending rkey order. It also returns the cursor
	// of the next page, which is empty if there are no more pages. A page of large records has fewer
	// records than the limit allows. The pages are not a snapshot.
	// However, a record appears exactly once if it does not change during the listing.
	ListRecords(ctx context.Context, collection, cursor string, limit int) ([]ListedRecord, string, error)
	// Export returns every record of one or more collections at one commit. The result is complete
	// and verified. Export downloads other collections only if they are small. It returns
	// ErrIncomplete if the PDS did not provide all blocks in time, or if they need too much memory.
	// In that case, the caller uses ListRecords instead.
	Export(ctx context.Context, collections []string) (map[Key]EncodedRecord, Commit, error)

	// PutRecord creates or replaces a record. It returns ErrInvalidSwap if the swap condition is
	// not met. Every error except ErrUnknownOutcome means that nothing was written.
	PutRecord(ctx context.Context, key Key, value map[string]any, swap Swap) (PutResult, error)
	// DeleteRecord deletes a record if the swap condition is met. Either swap.Any or swap.CID must
	// be set. A nil commit means that the record did not exist.
	DeleteRecord(ctx context.Context, key Key, swap Swap) (*Commit, error)
}

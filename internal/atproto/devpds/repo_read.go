package devpds

import (
	"github.com/ipfs/go-cid"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds/repository"
)

// actor returns the account with this handle or DID. It returns nil if the account is unknown,
// deactivated or taken down.
func (s *Server) actor(handleOrDID string) *account {
	a := s.findAccount(handleOrDID)
	if a == nil || a.status() != "" {
		return nil
	}
	return a
}

// getRecord serves com.atproto.repo.getRecord. For an inactive or unknown repository, it returns
// InvalidRequest instead of RecordNotFound.
func (s *Server) getRecord(r *request) (any, error) {
	repo, collection, rkey, err := recordParams(r.params, "repo")
	if err != nil {
		return nil, err
	}
	want := cid.Undef
	if r.params.Has("cid") {
		if want, err = parseCID(r.params.Get("cid"), "$.cid"); err != nil {
			return nil, err
		}
	}
	a := s.actor(repo)
	if a == nil {
		return nil, invalidRequest("Could not locate record")
	}
	snap := s.repository(a.DID).Current()
	path := pathOf(collection, rkey)
	rec, ok := snap.Visible(path)
	if !ok || want.Defined() && !want.Equals(rec.CID) {
		return nil, badRequest("RecordNotFound", "Could not locate record: %s", uri(a.DID, path))
	}
	return recordView(snap, rec)
}

// listRecords serves com.atproto.repo.listRecords. Records are sorted by descending rkey unless the
// parameter "reverse" is set. The response has a cursor even on the last page.
func (s *Server) listRecords(r *request) (any, error) {
	q := r.params
	limit, err := limitParam(q, 50, 100)
	if err != nil {
		return nil, err
	}
	if err := checkIdentifier(q.Get("repo"), "$.repo"); err != nil {
		return nil, err
	}
	collection := q.Get("collection")
	if err := checkCollection(collection, "$.collection"); err != nil {
		return nil, err
	}
	a := s.actor(q.Get("repo"))
	if a == nil {
		return nil, invalidRequest("Could not find repo: %s", q.Get("repo"))
	}
	snap := s.repository(a.DID).Current()
	records, out := []any{}, object{}
	snap.List(collection, q.Get("cursor"), q.Get("reverse") == "true", func(rec repository.Record) bool {
		var v any
		if v, err = recordView(snap, rec); err != nil {
			return false
		}
		records = append(records, v)
		out["cursor"] = rec.Path[len(collection)+1:]
		return len(records) < limit
	})
	if err != nil {
		return nil, err
	}
	out["records"] = records
	return out, nil
}

// describeRepo serves com.atproto.repo.describeRepo.
func (s *Server) describeRepo(r *request) (any, error) {
	if err := checkIdentifier(r.params.Get("repo"), "$.repo"); err != nil {
		return nil, err
	}
	a, err := s.available(r.params.Get("repo"), nil)
	if err != nil {
		return nil, err
	}
	collections := s.repository(a.DID).Current().Collections()
	if collections == nil {
		collections = []string{}
	}
	doc, err := s.didDocument(a)
	if err != nil {
		return nil, err
	}
	return object{"handle": a.Handle, "did": a.DID, "didDoc": doc, "collections": collections, "handleIsCorrect": true}, nil
}

// recordView returns a record in the format of a response.
func recordView(snap *repository.Snapshot, rec repository.Record) (any, error) {
	value, err := snap.JSON(rec)
	if err != nil {
		return nil, err
	}
	return object{"uri": uri(snap.DID, rec.Path), "cid": rec.CID.String(), "value": value}, nil
}

// uri returns the AT URI of a record.
func uri(did, path string) string { return "at://" + did + "/" + path }

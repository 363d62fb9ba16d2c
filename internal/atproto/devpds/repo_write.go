package devpds

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds/repository"
)

// writable returns the account that a request writes to, if the caller is allowed to write to it.
func (s *Server) writable(r *request) (*account, error) {
	a := s.findAccount(r.writes.repo)
	switch {
	case a == nil:
		return nil, &xrpcError{http.StatusForbidden, "AccountNotFound", "Account not found"}
	case a.TakedownRef != "":
		return nil, authRequired("AccountTakedown", "Account has been taken down")
	case !a.DeactivatedAt.IsZero():
		return nil, authRequired("AccountDeactivated", "Account is deactivated")
	case a.DID != r.auth.did:
		return nil, authRequired("", "")
	}
	return a, nil
}

// validationStatus returns the validation status for a response. It is never "valid", because this
// server has no lexicons.
func (in *writeInput) validationStatus() string {
	if in.validate != nil && !*in.validate {
		return ""
	}
	return "unknown"
}

// prepare validates and encodes the record of an inputWrite.
func (s *Server) prepare(in *writeInput, iw inputWrite) (write, error) {
	w := write{action: iw.action, path: pathOf(iw.collection, iw.rkey), swap: iw.swap}
	if iw.action == "delete" {
		return w, nil
	}
	if iw.rkey == "" {
		w.path = pathOf(iw.collection, s.newRKey())
	}
	switch kind, ok := iw.value["$type"]; {
	case !ok:
		iw.value["$type"] = iw.collection
	case kind != iw.collection:
		return w, invalidRequest("Invalid $type: expected %s, got %s", iw.collection, strings.Trim(jsonText(kind), `"`))
	}
	if in.validate != nil && *in.validate {
		return w, invalidRequest("Unknown lexicon type: %s", iw.collection)
	}
	if len(iw.legacyBlobs) > 0 {
		return w, invalidRequest("Legacy blobs are not allowed (%s)", iw.legacyBlobs[0])
	}
	if iw.unencodable {
		return w, internalError()
	}
	if len(iw.blobs) > 0 {
		w.blob = iw.blobs[0]
	}
	var err error
	w.data, w.cid, err = repository.Encode(iw.value)
	return w, err
}

// singleWrite contains the write of a request that changes one record, together with the account
// and the repository.
type singleWrite struct {
	write
	account *account
	repo    *repository.Repository
}

// begin handles the first steps of a request that changes one record. It prepares the write and
// locks the repository. If begin succeeds, the caller must unlock the repository.
func (s *Server) begin(r *request) (*singleWrite, error) {
	a, err := s.writable(r)
	if err != nil {
		return nil, err
	}
	w, err := s.prepare(r.writes, r.writes.writes[0])
	if err != nil {
		return nil, err
	}
	repo := s.repository(a.DID)
	repo.Lock()
	return &singleWrite{w, a, repo}, nil
}

// putRecord serves com.atproto.repo.putRecord. If the record already has the requested content, the
// call succeeds without a commit. The swap condition is then not checked.
func (s *Server) putRecord(r *request) (any, error) {
	w, err := s.begin(r)
	if err != nil {
		return nil, err
	}
	defer w.repo.Unlock()
	old, exists := w.repo.Current().Record(w.path)
	switch {
	case exists && old.CID.Equals(w.cid):
		return r.writes.response(w.account, w.write, nil), nil
	case exists:
		w.action = "update"
	default:
		w.action = "create"
	}
	return s.finish(r, w)
}

// createRecord serves com.atproto.repo.createRecord. As in the reference PDS, an existing key
// causes an internal error.
func (s *Server) createRecord(r *request) (any, error) {
	w, err := s.begin(r)
	if err != nil {
		return nil, err
	}
	defer w.repo.Unlock()
	return s.finish(r, w)
}

// finish commits a single write and returns the response.
func (s *Server) finish(r *request, w *singleWrite) (any, error) {
	snap, err := s.commit(r.ctx, w.repo, []write{w.write}, r.writes.swapCommit)
	if err != nil {
		return nil, err
	}
	return r.writes.response(w.account, w.write, snap), nil
}

// deleteRecord serves com.atproto.repo.deleteRecord. If the record does not exist, the call
// succeeds without a commit. The swap condition is then not checked.
func (s *Server) deleteRecord(r *request) (any, error) {
	w, err := s.begin(r)
	if err != nil {
		return nil, err
	}
	defer w.repo.Unlock()
	if _, exists := w.repo.Current().Record(w.path); !exists {
		return object{}, nil
	}
	snap, err := s.commit(r.ctx, w.repo, []write{w.write}, r.writes.swapCommit)
	if err != nil {
		return nil, err
	}
	return object{"commit": commitView(snap)}, nil
}

// applyWrites serves com.atproto.repo.applyWrites. It applies up to 200 writes as one commit, and
// supports only swapCommit as a condition.
func (s *Server) applyWrites(r *request) (any, error) {
	a, err := s.writable(r)
	if err != nil {
		return nil, err
	}
	in := r.writes
	if len(in.writes) > maxWrites {
		return nil, invalidRequest("Too many writes. Max: 200")
	}
	writes, results := make([]write, 0, len(in.writes)), make([]object, 0, len(in.writes))
	for _, iw := range in.writes {
		w, err := s.prepare(in, iw)
		if err != nil {
			return nil, err
		}
		result := object{}
		if w.action != "delete" {
			result = in.response(a, w, nil)
		}
		result["$type"] = applyWritesType + w.action + "Result"
		writes, results = append(writes, w), append(results, result)
	}
	repo := s.repository(a.DID)
	repo.Lock()
	defer repo.Unlock()
	snap, err := s.commit(r.ctx, repo, writes, in.swapCommit)
	if err != nil {
		return nil, err
	}
	return object{"commit": commitView(snap), "results": results}, nil
}

// applyWritesPoints returns the cost of a request: 3 points per create, 2 per update and 1 per
// delete.
func applyWritesPoints(r *request) int {
	points := 0
	for _, w := range r.writes.writes {
		switch w.action {
		case "create":
			points += 3
		case "update":
			points += 2
		default:
			points++
		}
	}
	return points
}

// response returns the response for a written record. If snap is nil, the response contains no
// commit.
func (in *writeInput) response(a *account, w write, snap *repository.Snapshot) object {
	out := object{"uri": uri(a.DID, w.path), "cid": w.cid.String()}
	if st := in.validationStatus(); st != "" {
		out["validationStatus"] = st
	}
	if snap != nil {
		out["commit"] = commitView(snap)
	}
	return out
}

// commitView returns a commit in the format of a response.
func commitView(snap *repository.Snapshot) object {
	return object{"cid": snap.Commit.String(), "rev": snap.Rev}
}

// newRKey generates a record key. It is a TID that is greater than all previously generated keys.
func (s *Server) newRKey() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastRKey = repository.NextTID(s.clock.Now(), 0, s.lastRKey)
	return s.lastRKey
}

// jsonText formats a value as JSON for an error message.
func jsonText(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// elementPath returns the JSON path of an element of a list in the body.
func elementPath(key string, i int) string { return "$." + key + "[" + strconv.Itoa(i) + "]" }

package devpds

import (
	"sort"
	"strconv"
	"strings"

	"github.com/ipfs/go-cid"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds/repository"
)

// carType is the media type of CAR files.
const carType = "application/vnd.ipld.car"

// available finds an account whose repository the caller may see.
func (s *Server) available(handleOrDID string, auth *credentials) (*account, error) {
	a := s.findAccount(handleOrDID)
	switch {
	case a == nil:
		return nil, badRequest("RepoNotFound", "Could not find repo for DID: %s", handleOrDID)
	case auth.isUserOrAdmin(a.DID):
		return a, nil
	case a.TakedownRef != "":
		return nil, badRequest("RepoTakendown", "Repo has been takendown: %s", handleOrDID)
	case !a.DeactivatedAt.IsZero():
		return nil, badRequest("RepoDeactivated", "Repo has been deactivated: %s", handleOrDID)
	}
	return a, nil
}

// syncTarget returns the current snapshot of the repository in the query's did parameter.
func (s *Server) syncTarget(r *request) (*repository.Snapshot, error) {
	did := r.params.Get("did")
	if err := checkDID(did, "$.did"); err != nil {
		return nil, err
	}
	a, err := s.available(did, r.auth)
	if err != nil {
		return nil, err
	}
	return s.repository(a.DID).Current(), nil
}

// getLatestCommit serves com.atproto.sync.getLatestCommit.
func (s *Server) getLatestCommit(r *request) (any, error) {
	snap, err := s.syncTarget(r)
	if err != nil {
		return nil, err
	}
	return commitView(snap), nil
}

// syncGetRecord serves com.atproto.sync.getRecord. It returns a CAR file with the commit, the MST
// nodes on the path to the record's key, and the record if it exists.
func (s *Server) syncGetRecord(r *request) (any, error) {
	_, collection, rkey, err := recordParams(r.params, "did")
	if err != nil {
		return nil, err
	}
	snap, err := s.syncTarget(r)
	if err != nil {
		return nil, err
	}
	car, err := snap.Proof(pathOf(collection, rkey))
	if err != nil {
		return nil, err
	}
	r.w.Header().Set("Content-Type", carType)
	_, _ = r.w.Write(car) // an error means that the client has disconnected
	return handled{}, nil
}

// getRepo serves com.atproto.sync.getRepo. It returns the blocks of the current snapshot, newest
// first. If the parameter "since" contains a rev, only the blocks written after that rev are
// returned.
func (s *Server) getRepo(r *request) (any, error) {
	snap, err := s.syncTarget(r)
	if err != nil {
		return nil, err
	}
	r.w.Header().Set("Content-Type", carType)
	if err := snap.Export(r.w, r.params.Get("since")); err != nil {
		klog.FromContext(r.ctx).V(4).Info("Embedded PDS could not send the complete export", "err", err)
	}
	return handled{}, nil
}

// getBlocks serves com.atproto.sync.getBlocks. It fails if the current snapshot lacks one of the blocks.
func (s *Server) getBlocks(r *request) (any, error) {
	snap, err := s.syncTarget(r)
	if err != nil {
		return nil, err
	}
	var ids []cid.Cid
	for _, text := range r.params["cids"] {
		id, err := cid.Decode(text)
		if err != nil {
			return nil, invalidRequest("Invalid cid (got %q) at $.cids", text)
		}
		ids = append(ids, id)
	}
	car, err := snap.Blocks(ids)
	if err != nil {
		return nil, invalidRequest("Could not find cids: %v", err)
	}
	r.w.Header().Set("Content-Type", carType)
	_, _ = r.w.Write(car) // an error means that the client has disconnected
	return handled{}, nil
}

// getRepoStatus serves com.atproto.sync.getRepoStatus.
func (s *Server) getRepoStatus(r *request) (any, error) {
	did := r.params.Get("did")
	if err := checkDID(did, "$.did"); err != nil {
		return nil, err
	}
	a, err := s.available(did, &credentials{admin: true})
	if err != nil {
		return nil, err
	}
	out := object{"did": a.DID, "active": true}
	if st := a.status(); st != "" {
		out["active"], out["status"] = false, st
	} else {
		out["rev"] = s.repository(a.DID).Current().Rev
	}
	return out, nil
}

// listRepos serves com.atproto.sync.listRepos. It lists all accounts, oldest first. The cursor has
// the form "milliseconds::DID" and identifies the last account of the page.
func (s *Server) listRepos(r *request) (any, error) {
	limit, err := limitParam(r.params, 500, 1000)
	if err != nil {
		return nil, err
	}
	millis, did := int64(-1), ""
	if cursor := r.params.Get("cursor"); cursor != "" {
		first, second, ok := strings.Cut(cursor, "::")
		if millis, err = strconv.ParseInt(first, 10, 64); err != nil || !ok {
			return nil, invalidRequest("Malformed cursor")
		}
		did = second
	}
	s.mu.RLock()
	accounts := make([]*account, 0, len(s.accounts.byDID))
	for _, a := range s.accounts.byDID {
		if m := a.CreatedAt.UnixMilli(); m > millis || m == millis && a.DID > did {
			accounts = append(accounts, a)
		}
	}
	s.mu.RUnlock()
	sort.Slice(accounts, func(i, j int) bool {
		a, b := accounts[i], accounts[j]
		if am, bm := a.CreatedAt.UnixMilli(), b.CreatedAt.UnixMilli(); am != bm {
			return am < bm
		}
		return a.DID < b.DID
	})
	repos, out := []object{}, object{}
	for _, a := range accounts[:min(limit, len(accounts))] {
		snap := s.repository(a.DID).Current()
		v := object{"did": a.DID, "head": snap.Commit.String(), "rev": snap.Rev, "active": a.status() == ""}
		if st := a.status(); st != "" {
			v["status"] = st
		}
		repos = append(repos, v)
		out["cursor"] = strconv.FormatInt(a.CreatedAt.UnixMilli(), 10) + "::" + a.DID
	}
	out["repos"] = repos
	return out, nil
}

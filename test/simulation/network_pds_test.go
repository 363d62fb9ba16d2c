package simulation

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/bluesky-social/indigo/atproto/atcrypto"
	"github.com/ipfs/go-cid"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/devpds/firehose"
	"socialweb.computer/infra-apiserver/internal/atproto/devpds/repository"
)

// home is a PDS with one account. It serves the signed repository and the frames of the embedded
// PDS, which itself can neither import an account nor rotate a key. internet.mu guards all fields.
type home struct {
	*internet
	host, did string
	key       *atcrypto.PrivateKeyK256
	repo      *repository.Repository
	events    *firehose.Log
	// inactive means that the account is deactivated here, and gone that the server does not exist.
	inactive, gone bool
}

// newHome starts a PDS that has the given snapshot, and signs later commits with a new key.
func (n *internet) newHome(snapshot *repository.Snapshot) *home {
	h := &home{internet: n, host: "pds" + strconv.Itoa(len(n.homes)) + ".test", did: snapshot.DID, events: firehose.NewLog(0, 0, nil)}
	h.events.Keep(1 << 20)
	n.homes[h.host], n.current[h.did] = h, h
	h.signWithNewKey(snapshot)
	return h
}

// signWithNewKey replaces the signing key, and makes an empty commit with it.
func (h *home) signWithNewKey(snapshot *repository.Snapshot) {
	var err error
	h.key, err = atcrypto.GeneratePrivateKeyK256()
	h.chain.must(err)
	h.repo, err = repository.New(h.key, snapshot, 0)
	h.chain.must(err)
	h.apply()
}

// apply commits operations, and publishes the commit.
func (h *home) apply(ops ...repository.Op) *repository.Commit {
	h.repo.Lock()
	defer h.repo.Unlock()
	made, err := h.repo.Commit(direct, time.Now(), ops)
	h.chain.must(err)
	h.repo.Accept(made)
	message, err := firehose.Commit(made)
	h.chain.must(err)
	h.publish(message)
	return made
}

// publish appends an event to the firehose, unless the streams omit the account.
func (h *home) publish(message firehose.Message) {
	if h.omitted[h.did] {
		return
	}
	last, _, _ := h.events.State()
	frame, err := message(int64(last+1), firehose.FormatTime(time.Now()))
	h.chain.must(err)
	h.events.Append([]firehose.Event{{Seq: last + 1, At: time.Now(), Frame: frame}})
}

// commit writes a record at the account's current PDS, or deletes it if value is nil.
func (n *internet) commit(did string, key atproto.Key, value map[string]any) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.current[did]
	old, _ := h.repo.Current().Record(key.Path())
	op := repository.Op{Path: key.Path(), Prev: old.CID}
	if value != nil {
		var err error
		op.Data, op.Value, err = repository.Encode(value)
		n.chain.must(err)
	}
	made := h.apply(op)
	if !n.omitted[did] {
		n.relay(did, made.Next.Rev, key, op)
	}
}

// document returns the account's DID document.
func (h *home) document() map[string]any {
	public, err := h.key.PublicKey()
	if err != nil {
		panic(err)
	}
	return map[string]any{
		"id": h.did,
		"verificationMethod": []map[string]string{{
			"id": h.did + "#atproto", "type": "Multikey", "controller": h.did, "publicKeyMultibase": public.Multibase(),
		}},
		"service": []map[string]string{{"id": "#atproto_pds", "type": "AtprotoPersonalDataServer", "serviceEndpoint": "http://" + h.host}},
	}
}

// ServeHTTP answers the reads of other installations. The caller must hold internet.mu.
func (h *home) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	snapshot, query := h.repo.Current(), r.URL.Query()
	method := strings.TrimPrefix(r.URL.Path, "/xrpc/com.atproto.")
	switch {
	case h.inactive && method == "repo.listRecords":
		writeError(w, "InvalidRequest", "Could not find repo: "+h.did)
	case h.inactive:
		writeError(w, "RepoDeactivated", "Repo has been deactivated: "+h.did)
	case method == "repo.listRecords":
		writeJSON(w, http.StatusOK, map[string]any{"records": listRecords(snapshot, query.Get("collection"))})
	case method == "sync.getLatestCommit":
		writeJSON(w, http.StatusOK, map[string]string{"cid": snapshot.Commit.String(), "rev": snapshot.Rev})
	case method == "sync.getRecord":
		car, err := snapshot.Proof(query.Get("collection") + "/" + query.Get("rkey"))
		writeCAR(w, car, err)
	case method == "sync.getBlocks":
		var ids []cid.Cid
		for _, text := range query["cids"] {
			ids = append(ids, cid.MustParse(text))
		}
		car, err := snapshot.Blocks(ids)
		writeCAR(w, car, err)
	case method == "sync.getRepo":
		_ = snapshot.Export(w, query.Get("since")) // A recorder accepts every write.
	default:
		panic("the simulated PDS does not implement " + r.URL.Path)
	}
}

func listRecords(snapshot *repository.Snapshot, collection string) []map[string]any {
	records := []map[string]any{}
	snapshot.List(collection, "", false, func(r repository.Record) bool {
		value, err := snapshot.JSON(r)
		if err != nil {
			panic(err)
		}
		records = append(records, map[string]any{"uri": "at://" + snapshot.DID + "/" + r.Path, "cid": r.CID.String(), "value": value})
		return true
	})
	return records
}

func writeCAR(w http.ResponseWriter, car []byte, err error) {
	if err != nil {
		writeError(w, "InvalidRequest", err.Error())
		return
	}
	w.Header().Set("Content-Type", "application/vnd.ipld.car")
	_, _ = w.Write(car) // A recorder accepts every write.
}

func writeError(w http.ResponseWriter, name, message string) {
	writeJSON(w, http.StatusBadRequest, map[string]string{"error": name, "message": message})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	if err := json.NewEncoder(w).Encode(body); err != nil {
		panic(err)
	}
}

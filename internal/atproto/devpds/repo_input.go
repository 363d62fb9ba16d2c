package devpds

import (
	"strings"

	"github.com/ipfs/go-cid"
)

// applyWritesType is the prefix of the $type values in com.atproto.repo.applyWrites.
const applyWritesType = "com.atproto.repo.applyWrites#"

// writeInput is the body of a write request, validated against its lexicon. Validation precedes
// rate limiting, so an invalid request costs no points.
type writeInput struct {
	// repo is a handle or a DID.
	repo string
	// validate is nil if the request omits the field.
	validate *bool
	// swapCommit is nil if the request omits the field.
	swapCommit *cid.Cid
	writes     []inputWrite
}

// inputWrite is one write in a request body.
type inputWrite struct {
	// action is put, create, update or delete.
	action, collection string
	// rkey is empty if the server must generate the key.
	rkey string
	// value is the record in the data model.
	value object
	// blobs and legacyBlobs are the CIDs of the blobs that value refers to.
	blobs, legacyBlobs []string
	// unencodable is true if value contains an integer that the reference PDS cannot encode.
	unencodable bool
	// swap is the expected CID of the record. If it is nil, the write is unconditional. An
	// undefined CID means that the record must not exist.
	swap *cid.Cid
}

// parseWrites parses the fields that all write requests have in common.
func (req *request) parseWrites(writes ...inputWrite) error {
	in := &writeInput{writes: writes}
	var err error
	if in.repo, err = req.text("repo"); err != nil {
		return err
	}
	if err := checkIdentifier(in.repo, "$.repo"); err != nil {
		return err
	}
	if in.swapCommit, err = req.swapCID("swapCommit", false); err != nil {
		return err
	}
	in.validate, err = req.flag("validate")
	req.writes = in
	return err
}

// parsePut parses the input of com.atproto.repo.putRecord.
func parsePut(req *request) error {
	w := inputWrite{action: "put"}
	var err error
	if w.collection, w.rkey, err = recordFields(req.body, "$"); err != nil {
		return err
	}
	if err := w.parseValue(req.body, "record", "$"); err != nil {
		return err
	}
	if w.swap, err = req.swapCID("swapRecord", true); err != nil {
		return err
	}
	return req.parseWrites(w)
}

// parseCreate parses the input of com.atproto.repo.createRecord.
func parseCreate(req *request) error {
	w := inputWrite{action: "create"}
	if err := w.parseKey(req.body, "$"); err != nil {
		return err
	}
	if err := w.parseValue(req.body, "record", "$"); err != nil {
		return err
	}
	return req.parseWrites(w)
}

// parseDelete parses the input of com.atproto.repo.deleteRecord.
func parseDelete(req *request) error {
	w := inputWrite{action: "delete"}
	var err error
	if w.collection, w.rkey, err = recordFields(req.body, "$"); err != nil {
		return err
	}
	if w.swap, err = req.swapCID("swapRecord", false); err != nil {
		return err
	}
	return req.parseWrites(w)
}

// parseApply parses the input of com.atproto.repo.applyWrites. It ignores swap conditions on
// individual writes.
func parseApply(req *request) error {
	list, ok := req.body["writes"].([]any)
	if !ok {
		return invalidRequest("Missing required key %q at $", "writes")
	}
	writes := make([]inputWrite, len(list))
	for i, v := range list {
		at, w := elementPath("writes", i), &writes[i]
		body, ok := v.(object)
		if !ok {
			return invalidRequest("Expected object value type at %s", at)
		}
		kind, _ := body["$type"].(string)
		w.action, ok = strings.CutPrefix(kind, applyWritesType)
		var err error
		switch {
		case ok && w.action == "create":
			err = w.parseKey(body, at)
		case ok && (w.action == "update" || w.action == "delete"):
			w.collection, w.rkey, err = recordFields(body, at)
		default:
			err = invalidRequest("Expected one of create, update or delete at %s.$type", at)
		}
		if err == nil && w.action != "delete" {
			err = w.parseValue(body, "value", at)
		}
		if err != nil {
			return err
		}
	}
	return req.parseWrites(writes...)
}

// parseKey reads the required field "collection" and the optional field "rkey".
func (w *inputWrite) parseKey(body object, at string) error {
	if _, given := body["rkey"]; given {
		var err error
		w.collection, w.rkey, err = recordFields(body, at)
		return err
	}
	var err error
	if w.collection, err = textField(body, "collection", at); err != nil {
		return err
	}
	return checkCollection(w.collection, at+".collection")
}

// parseValue reads a record.
func (w *inputWrite) parseValue(body object, key, at string) error {
	raw, ok := body[key]
	if !ok {
		return invalidRequest("Missing required key %q at %s", key, at)
	}
	at += "." + key
	d := decoder{}
	v, err := d.fromJSON(raw, at)
	if err != nil {
		return err
	}
	w.unencodable, w.blobs, w.legacyBlobs = d.unencodable, d.blobs, d.legacyBlobs
	// The record must be an object. This check also rejects {"$link": …} and {"$bytes": …}, because
	// fromJSON has decoded them to a link and to bytes.
	if w.value, ok = v.(object); !ok {
		return invalidRequest("Expected object value type (got %s) at %s", jsonText(raw), at)
	}
	return nil
}

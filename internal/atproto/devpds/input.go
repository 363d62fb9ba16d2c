package devpds

import (
	"net/url"
	"strconv"

	"github.com/bluesky-social/indigo/atproto/syntax"
	"github.com/ipfs/go-cid"
)

// text returns a required string field of the body.
func (req *request) text(key string) (string, error) {
	return textField(req.body, key, "$")
}

// textField returns a required string field of an object. The last argument is the object's JSON
// path, which is used in error messages.
func textField(body object, key, at string) (string, error) {
	v, ok := body[key]
	if !ok {
		return "", invalidRequest("Missing required key %q at %s", key, at)
	}
	s, ok := v.(string)
	if !ok {
		return "", invalidRequest("Expected string value type at %s.%s", at, key)
	}
	return s, nil
}

// optionalText returns a string field of the body, or "" if the field is absent.
func (req *request) optionalText(key string) (string, error) {
	if _, ok := req.body[key]; !ok {
		return "", nil
	}
	return req.text(key)
}

// flag returns a boolean field of the body, or nil if the field is absent.
func (req *request) flag(key string) (*bool, error) {
	v, ok := req.body[key]
	if !ok {
		return nil, nil
	}
	b, ok := v.(bool)
	if !ok {
		return nil, invalidRequest("Expected boolean value type at $.%s", key)
	}
	return &b, nil
}

// swapCID parses a swap condition. It returns nil if the field is absent. It returns an undefined
// CID if the field is null and nullable is true.
func (req *request) swapCID(key string, nullable bool) (*cid.Cid, error) {
	v, ok := req.body[key]
	if !ok {
		return nil, nil
	}
	if v == nil && nullable {
		return &cid.Cid{}, nil
	}
	s, err := req.text(key)
	if err != nil {
		return nil, err
	}
	c, err := parseCID(s, "$."+key)
	return &c, err
}

// checkIdentifier checks that s is a handle or a DID.
func checkIdentifier(s, at string) error {
	if _, err := syntax.ParseAtIdentifier(s); err != nil {
		return invalidRequest("Invalid AT identifier (got %q) at %s", s, at)
	}
	return nil
}

// checkCollection checks that s is an NSID.
func checkCollection(s, at string) error {
	if _, err := syntax.ParseNSID(s); err != nil {
		return invalidRequest("Invalid NSID (got %q) at %s", s, at)
	}
	return nil
}

// checkRKey checks that s is a record key.
func checkRKey(s, at string) error {
	if len(s) > 512 {
		return invalidRequest("string too big (maximum 512, got %d) at %s", len(s), at)
	}
	if _, err := syntax.ParseRecordKey(s); err != nil {
		return invalidRequest("Invalid record key (got %q) at %s", s, at)
	}
	return nil
}

// recordParams validates and returns the repository, collection and rkey parameters of a query.
func recordParams(q url.Values, repoKey string) (repo, collection, rkey string, err error) {
	repo, collection, rkey = q.Get(repoKey), q.Get("collection"), q.Get("rkey")
	check := checkIdentifier
	if repoKey == "did" {
		check = checkDID
	}
	if err := check(repo, "$."+repoKey); err != nil {
		return "", "", "", err
	}
	if err := checkCollection(collection, "$.collection"); err != nil {
		return "", "", "", err
	}
	return repo, collection, rkey, checkRKey(rkey, "$.rkey")
}

// checkDID checks that s is a DID.
func checkDID(s, at string) error {
	if _, err := syntax.ParseDID(s); err != nil {
		return invalidRequest("Invalid DID (got %q) at %s", s, at)
	}
	return nil
}

// limitParam returns the limit parameter of a query, which must be between 1 and maxLimit.
func limitParam(q url.Values, defaultLimit, maxLimit int) (int, error) {
	if !q.Has("limit") {
		return defaultLimit, nil
	}
	n, err := strconv.Atoi(q.Get("limit"))
	switch {
	case err != nil:
		return 0, invalidRequest("Expected integer value type at $.limit")
	case n < 1:
		return 0, invalidRequest("integer too small (minimum 1, got %d) at $.limit", n)
	case n > maxLimit:
		return 0, invalidRequest("integer too big (maximum %d, got %d) at $.limit", maxLimit, n)
	}
	return n, nil
}

// recordFields returns the required fields collection and rkey of an object.
func recordFields(body object, at string) (collection, rkey string, err error) {
	if collection, err = textField(body, "collection", at); err != nil {
		return "", "", err
	}
	if err := checkCollection(collection, at+".collection"); err != nil {
		return "", "", err
	}
	if rkey, err = textField(body, "rkey", at); err != nil {
		return "", "", err
	}
	return collection, rkey, checkRKey(rkey, at+".rkey")
}

// pathOf returns the path of a record in its repository.
func pathOf(collection, rkey string) string { return collection + "/" + rkey }

// parseCID parses a CID from a request. The second argument is the CID's JSON path, which is used
// in error messages.
func parseCID(text, where string) (cid.Cid, error) {
	c, err := cid.Decode(text)
	if err != nil {
		return cid.Undef, invalidRequest("Invalid CID string (got %q) at %s", text, where)
	}
	return c, nil
}

package testpds

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strings"

	"github.com/ipld/go-car"
)

// random lists the fields that have different values in each run. The comparison checks only that
// such a field is present and has the same type.
var random = map[string]bool{
	"rev": true, "accessJwt": true, "refreshJwt": true, "head": true, "createdAt": true,
	"password": true, "didDoc": true, "version": true,
	// The embedded PDS does not serve blobs.
	"blobUploadLimit": true,
}

// normal returns a response in a normalized form. Two PDSes with the same behavior produce the same
// normalized form.
func (p *peer) normal(a answer, loose bool) string {
	var v any
	switch {
	case a.body != nil:
		v = p.normalValue("", a.body, loose)
	case strings.HasPrefix(a.header.Get("Content-Type"), "application/vnd.ipld.car"):
		v = carBlocks(a.raw)
	default:
		v = string(a.raw)
	}
	out, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		return err.Error()
	}
	kind, _, _ := strings.Cut(a.header.Get("Content-Type"), ";")
	return fmt.Sprintf("%d %s %s", a.status, kind, out)
}

func (p *peer) normalValue(key string, v any, loose bool) any {
	switch v := v.(type) {
	case object:
		if random[key] {
			return "an object"
		}
		out := object{}
		for k, e := range v {
			switch {
			case key == "commit" && k == "cid":
				out[k] = "a CID"
			case loose && k == "message":
				out[k] = "a message"
			case k == "blobUploadLimit":
			default:
				out[k] = p.normalValue(k, e, loose)
			}
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = p.normalValue(key, v[i], loose)
		}
		return out
	case string:
		if random[key] {
			return "a string"
		}
		return p.mask(v)
	default:
		return v
	}
}

// mask replaces the values that are specific to this PDS with their variable names.
func (p *peer) mask(s string) string {
	names := make([]string, 0, len(p.vars))
	for name := range p.vars {
		names = append(names, name)
	}
	// Replace the longest value first, because one value may contain another.
	sort.Slice(names, func(i, j int) bool {
		a, b := p.vars[names[i]], p.vars[names[j]]
		return len(a) > len(b) || len(a) == len(b) && names[i] < names[j]
	})
	for _, name := range names {
		if value := p.vars[name]; len(value) > 8 {
			s = strings.ReplaceAll(s, value, "{"+name+"}")
		}
	}
	return ownState.ReplaceAllString(s, "$1(own)$2")
}

// ownState matches the parts of a string that differ between runs: a commit's CID, and the time in
// a listRepos cursor.
var ownState = regexp.MustCompile(`^(Commit was at )\w+$|^\d{13}(::.*)$`)

// carBlocks returns the sorted CIDs of the blocks in a CAR file. It masks the commit block's CID,
// which differs between PDSes even if the records are the same.
func carBlocks(raw []byte) any {
	r, err := car.NewCarReader(bytes.NewReader(raw))
	if err != nil {
		return err.Error()
	}
	var out []string
	for {
		b, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err.Error()
		}
		if b.Cid().Equals(r.Header.Roots[0]) {
			out = append(out, "the commit")
		} else {
			out = append(out, b.Cid().String())
		}
	}
	sort.Strings(out)
	return out
}

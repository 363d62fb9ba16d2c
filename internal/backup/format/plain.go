package format

import (
	"bytes"
	"io/fs"
	"strconv"
	"time"
	"unicode/utf8"
)

// decodePlain is a shortcut for decodeJSON, because each backup decodes all its trees. It accepts only a valid
// tree in the layout of Encode, without escape sequences and extended attributes. It returns false for all
// other data.
func decodePlain(data []byte) (Tree, bool) {
	var tree Tree
	r, previous := plainReader{rest: data}, ""
	r.expect(`{"nodes":`)
	r.list(func() {
		n := r.node()
		r.require(n.validate(previous) == nil && len(tree.Nodes) < maxNodes)
		tree.Nodes, previous = append(tree.Nodes, n), n.Name
	})
	return tree, !r.failed && string(r.rest) == "}\n"
}

// plainReader consumes JSON. After a failure, it has no more input.
type plainReader struct {
	rest   []byte
	failed bool
}

func (r *plainReader) node() (n Node) {
	r.expect(`{"name":`)
	n.Name = string(r.text())
	r.expect(`,"type":`)
	n.Type = NodeType(r.text())
	n.Mode = fs.FileMode(r.number(`,"mode":`, 32))
	n.ModTime, n.AccessTime, n.ChangeTime = r.time(`,"mtime":`), r.time(`,"atime":`), r.time(`,"ctime":`)
	n.UID, n.GID = uint32(r.number(`,"uid":`, 32)), uint32(r.number(`,"gid":`, 32))
	n.User, n.Group = r.optionalText(`,"user":`), r.optionalText(`,"group":`)
	n.Inode, n.DeviceID = r.number(`,"inode":`, 64), r.number(`,"device_id":`, 64)
	n.Size, n.Links = r.number(`,"size":`, 64), r.number(`,"links":`, 64)
	n.LinkTarget = r.optionalText(`,"linktarget":`)
	r.expect(`,"content":`)
	if !r.skip("null") {
		n.Content = []ID{}
		r.list(func() { n.Content = append(n.Content, r.id()) })
	}
	if r.skip(`,"subtree":`) {
		n.Subtree = new(r.id())
	}
	r.expect("}")
	return n
}

func (r *plainReader) require(ok bool) {
	if !ok {
		r.rest, r.failed = nil, true
	}
}

// skip consumes a prefix, and reports whether the input had that prefix.
func (r *plainReader) skip(prefix string) (found bool) {
	r.rest, found = bytes.CutPrefix(r.rest, []byte(prefix))
	return found
}

func (r *plainReader) expect(prefix string) { r.require(r.skip(prefix)) }

// list calls element for each element of an array.
func (r *plainReader) list(element func()) {
	if r.skip("[]") {
		return
	}
	r.expect("[")
	for more := true; more; more = r.skip(",") {
		element()
	}
	r.expect("]")
}

// text returns the content of a string that has no escape sequence.
func (r *plainReader) text() (text []byte) {
	r.expect(`"`)
	var closed bool
	text, r.rest, closed = bytes.Cut(r.rest, []byte(`"`))
	r.require(closed && utf8.Valid(text))
	for _, c := range text {
		r.require(c >= ' ' && c != '\\')
	}
	return text
}

// optionalText returns "" unless the key comes next.
func (r *plainReader) optionalText(key string) string {
	if !r.skip(key) {
		return ""
	}
	return string(r.text())
}

// number returns 0 unless the key comes next.
func (r *plainReader) number(key string, bits int) uint64 {
	if !r.skip(key) {
		return 0
	}
	digits := r.rest[:max(bytes.IndexByte(r.rest, ','), 0)]
	r.rest = r.rest[len(digits):]
	n, err := strconv.ParseUint(string(digits), 10, bits)
	r.require(err == nil && (digits[0] != '0' || len(digits) == 1))
	return n
}

func (r *plainReader) time(key string) (t time.Time) {
	r.expect(key)
	r.require(t.UnmarshalText(r.text()) == nil)
	return t
}

func (r *plainReader) id() (id ID) {
	r.require(id.UnmarshalText(r.text()) == nil)
	return id
}

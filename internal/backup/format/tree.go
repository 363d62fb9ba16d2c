package format

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// NodeType is the type of a directory entry.
type NodeType string

// Backups contain these types. A snapshot that restic wrote can also contain "dev", "chardev" and "socket".
const (
	File    NodeType = "file"
	Dir     NodeType = "dir"
	Symlink NodeType = "symlink"
	FIFO    NodeType = "fifo"
)

// TypeBits maps each type that backups contain to its bits in Node.Mode.
var TypeBits = map[NodeType]fs.FileMode{File: 0, Dir: fs.ModeDir, Symlink: fs.ModeSymlink, FIFO: fs.ModeNamedPipe}

// Node is one entry of a directory. Use Tree.Encode and DecodeTree to convert it, because its name requires escaping.
type Node struct {
	// Name can contain any byte except for a slash and NUL.
	Name string   `json:"name"`
	Type NodeType `json:"type"`
	// Mode uses the bits of Go, not of Unix. It includes the type, setuid, setgid and sticky bits.
	Mode       fs.FileMode `json:"mode,omitempty"`
	ModTime    time.Time   `json:"mtime"`
	AccessTime time.Time   `json:"atime"`
	ChangeTime time.Time   `json:"ctime"`
	UID        uint32      `json:"uid"`
	GID        uint32      `json:"gid"`
	User       string      `json:"user,omitempty"`
	Group      string      `json:"group,omitempty"`
	// Files with more than one link are hard links to each other if their Inode and DeviceID are equal.
	Inode    uint64 `json:"inode,omitempty"`
	DeviceID uint64 `json:"device_id,omitempty"`
	// Size is the length of a file in bytes.
	Size  uint64 `json:"size,omitempty"`
	Links uint64 `json:"links,omitempty"`
	// LinkTarget is the target of a symbolic link. It does not have to be UTF-8.
	LinkTarget         string              `json:"linktarget,omitempty"`
	ExtendedAttributes []ExtendedAttribute `json:"extended_attributes,omitempty"`
	// Content lists the chunks of a file.
	Content []ID `json:"content"`
	// Subtree is the tree of a directory.
	Subtree *ID `json:"subtree,omitempty"`
}

// ExtendedAttribute is an extended attribute of a file. Its name must be UTF-8.
type ExtendedAttribute struct {
	Name  string `json:"name"`
	Value []byte `json:"value"`
}

// Tree lists the entries of one directory.
type Tree struct {
	Nodes []Node
}

type storedNode struct {
	Node
	// RawLinkTarget holds a target that is not UTF-8. Restic reads it since version 0.16.
	RawLinkTarget []byte `json:"linktarget_raw,omitempty"`
}

// Encode returns the canonical encoding, whose hash is the tree's ID. It sorts nodes and attributes by name, and converts
// times to UTC and to the years 0 to 9999. It does not modify t. It returns ErrInvalid if DecodeTree would refuse the result.
func (t Tree) Encode() ([]byte, error) {
	byName := func(a, b Node) int { return strings.Compare(a.Name, b.Name) }
	nodes := t.Nodes
	if !slices.IsSortedFunc(nodes, byName) {
		nodes = slices.SortedFunc(slices.Values(nodes), byName)
	}
	// Encoding all nodes at once would keep several copies of a large directory in memory.
	var data bytes.Buffer
	data.Grow(min(len(nodes)*usualNodeSize, MaxTreeSize))
	data.WriteString(`{"nodes":[`)
	encoder, previous := json.NewEncoder(&data), ""
	var n storedNode
	for i := range nodes {
		n = storedNode{Node: nodes[i]}
		if err := n.validate(previous); err != nil {
			return nil, err
		}
		previous = n.Name
		n.canonicalize()
		if i > 0 {
			data.WriteByte(',')
		}
		if err := encoder.Encode(&n); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		data.Truncate(data.Len() - 1) // the encoder adds a newline
		if data.Len()+len(treeEnd) > MaxTreeSize {
			return nil, errTreeSize
		}
	}
	data.WriteString(treeEnd)
	return data.Bytes(), nil
}

const (
	treeEnd = "]}\n"
	// usualNodeSize is enough for the encoding of a file with one chunk, in bytes.
	usualNodeSize = 352
)

var errTreeSize = fmt.Errorf("%w: a directory has more than %d MiB of metadata", ErrInvalid, MaxTreeSize>>20)

func (n *storedNode) canonicalize() {
	quoted := strconv.Quote(n.Name)
	n.Name = quoted[1 : len(quoted)-1]
	n.ModTime, n.AccessTime, n.ChangeTime = clamp(n.ModTime), clamp(n.AccessTime), clamp(n.ChangeTime)
	if !utf8.ValidString(n.LinkTarget) {
		n.RawLinkTarget = []byte(n.LinkTarget)
	}
	n.User, n.Group = strings.ToValidUTF8(n.User, "\ufffd"), strings.ToValidUTF8(n.Group, "\ufffd")
	// Restic requires a list for each file, even for an empty file.
	if len(n.Content) == 0 {
		n.Content = nil
		if n.Type == File {
			n.Content = []ID{}
		}
	}
	n.ExtendedAttributes = slices.Clone(n.ExtendedAttributes)
	for i, a := range n.ExtendedAttributes {
		n.ExtendedAttributes[i].Name = strings.ToValidUTF8(a.Name, "\ufffd")
		if a.Value == nil {
			n.ExtendedAttributes[i].Value = []byte{}
		}
	}
	slices.SortStableFunc(n.ExtendedAttributes, func(a, b ExtendedAttribute) int { return strings.Compare(a.Name, b.Name) })
}

// clamp limits t to the range that RFC 3339 can represent.
func clamp(t time.Time) time.Time {
	first, last := time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
	switch {
	case t.Before(first):
		return first
	case t.After(last):
		return last
	}
	return t.UTC()
}

func (n *Node) validate(previous string) error {
	var problem string
	switch {
	case n.Name == "" || n.Name == "." || n.Name == ".." || strings.ContainsAny(n.Name, "/\x00"):
		problem = "is not a file name"
	case n.Name <= previous:
		problem = "is repeated or out of order"
	case n.Type == "":
		problem = "has no type"
	case (n.Type == Dir) != (n.Subtree != nil):
		problem = "must have a subtree if and only if it is a directory"
	case n.Type != File && len(n.Content) > 0:
		problem = "has content but is not a file"
	default:
		return nil
	}
	return fmt.Errorf("%w: the entry %.100q %s", ErrInvalid, n.Name, problem)
}

// Find returns the entry with the given name, or nil. The nodes must be sorted, as DecodeTree returns them.
func (t Tree) Find(name string) *Node {
	i, ok := slices.BinarySearchFunc(t.Nodes, name, func(n Node, name string) int { return strings.Compare(n.Name, name) })
	if !ok {
		return nil
	}
	return &t.Nodes[i]
}

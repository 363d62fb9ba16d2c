package format

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
)

// maxAttributes limits the extended attributes of one entry. Linux limits the list of their names to 64 KiB.
const maxAttributes = 1 << 15

// maxNodes limits the memory of a decoded tree. Encode writes more than 128 bytes for each node.
const maxNodes = MaxTreeSize / 128

// DecodeTree parses untrusted data, and returns ErrInvalid unless the entries are sorted, distinct and safe to use as
// file names. It ignores unknown fields, which later versions of restic write. Its memory is proportional to len(data).
func DecodeTree(data []byte) (Tree, error) {
	if len(data) > MaxTreeSize {
		return Tree{}, errTreeSize
	}
	if tree, ok := decodePlain(data); ok {
		return tree, nil
	}
	return decodeJSON(data)
}

func decodeJSON(data []byte) (Tree, error) {
	var stored struct {
		Nodes nodeList `json:"nodes"`
	}
	if err := json.Unmarshal(data, &stored); err != nil {
		if errors.Is(err, ErrInvalid) {
			return Tree{}, err
		}
		return Tree{}, fmt.Errorf("%w: %.200s", ErrInvalid, err.Error())
	}
	return Tree{Nodes: stored.Nodes}, nil
}

// nodeList validates each node before it decodes the next, so that a list of empty objects cannot exhaust the memory.
type nodeList []Node

func (l *nodeList) UnmarshalJSON(data []byte) error {
	*l = nil
	return l.appendAll(data)
}

func (l *nodeList) appendAll(data []byte) error {
	previous := ""
	return eachElement(data, func(d *json.Decoder) error {
		if len(*l) == maxNodes {
			return errTreeSize
		}
		var n struct {
			storedNode
			Attributes attributeList `json:"extended_attributes"`
			Chunks     chunkList     `json:"content"`
		}
		err := d.Decode(&n)
		if err != nil {
			return err
		}
		if n.Name, err = strconv.Unquote(`"` + n.Name + `"`); err != nil {
			return fmt.Errorf("%w: a name has an invalid escape sequence", ErrInvalid)
		}
		n.ExtendedAttributes, n.Content = n.Attributes, n.Chunks
		if n.RawLinkTarget != nil {
			n.LinkTarget = string(n.RawLinkTarget)
		}
		if err := n.validate(previous); err != nil {
			return err
		}
		previous = n.Name
		*l = append(*l, n.Node)
		return nil
	})
}

type attributeList []ExtendedAttribute

func (l *attributeList) UnmarshalJSON(data []byte) error {
	return eachElement(data, func(d *json.Decoder) error {
		var a ExtendedAttribute
		if err := d.Decode(&a); err != nil {
			return err
		}
		if a.Name == "" || len(*l) == maxAttributes {
			return fmt.Errorf("%w: an entry has an unnamed extended attribute, or more than %d", ErrInvalid, maxAttributes)
		}
		*l = append(*l, a)
		return nil
	})
}

// chunkList refuses null elements, which encoding/json would accept as zero IDs.
type chunkList []ID

func (l *chunkList) UnmarshalJSON(data []byte) error {
	if data[0] == '[' && bytes.Contains(data, []byte("null")) {
		return fmt.Errorf("%w: a chunk has no ID", ErrInvalid)
	}
	if bytes.Count(data, []byte(",")) > len(data)/(2*len(ID{})) {
		return fmt.Errorf("%w: a chunk has a short ID", ErrInvalid)
	}
	return json.Unmarshal(data, (*[]ID)(l))
}

// eachElement calls decode for each element of a JSON array. It treats null as an empty array.
func eachElement(data []byte, decode func(*json.Decoder) error) error {
	d := json.NewDecoder(bytes.NewReader(data))
	token, err := d.Token()
	if err != nil || token == nil {
		return err
	}
	if token != json.Delim('[') {
		return fmt.Errorf("%w: a list is not a JSON array", ErrInvalid)
	}
	for d.More() {
		if err := decode(d); err != nil {
			return err
		}
	}
	return nil
}

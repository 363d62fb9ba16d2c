package decoders

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// inputs contains the costliest values of one format, by their shape.
type inputs map[string][]byte

// filled repeats an item until a list of them has about the given size.
func filled(item string, size int) string {
	return "[" + strings.Repeat(item+",", size/(len(item)+1)) + item + "]"
}

func jsonValues(size int) inputs {
	var fields strings.Builder
	for i := 0; fields.Len() < size; i++ {
		fmt.Fprintf(&fields, `"%x":0,`, i)
	}
	return inputs{
		"wide with objects": []byte(filled("{}", size)),
		"wide with numbers": []byte(filled("0", size)),
		"wide with fields":  []byte("{" + fields.String() + `"":0}`),
		// A record may have this many objects.
		"wide within the limits": fmt.Appendf(nil, `["%s",%s]`, strings.Repeat("x", size/2), filled(`{"a":0}`, min(size/2, 9_900*8))),
		"deep":                   []byte(strings.Repeat("[", size/2) + strings.Repeat("]", size/2)),
		"repeated":               []byte("{" + strings.Repeat(`"a":{},`, size/7) + `"a":0}`),
	}
}

func cborValues(size int) inputs {
	head := func(major byte, n int) []byte { return binary.BigEndian.AppendUint32([]byte{major<<5 | 26}, uint32(n)) }
	list := func(item string, n int) []byte { return append(head(4, n), strings.Repeat(item, n)...) }
	const object, field = "\xa0", "\x61a\x00"
	return inputs{
		"wide with objects":      list(object, size),
		"wide with numbers":      list("\x00", size),
		"wide within the limits": bytes.Join([][]byte{{0x82}, head(3, size/2), bytes.Repeat([]byte("x"), size/2), list("\xa1"+field, min(size/40, 9_900))}, nil),
		"deep":                   []byte(strings.Repeat("\x81", size) + "\x00"),
		"repeated":               append(head(5, size/3), strings.Repeat(field, size/3)...),
		"false length":           append(head(4, 1<<30), make([]byte, size)...),
	}
}

func yamlValues(size int) inputs {
	all := jsonValues(size)
	all["aliases"] = fmt.Appendf(nil, "[&a %s, %s]", strings.Repeat("x", size/2), filled("*a", size/2))
	return all
}

// in puts each value between a prefix and a suffix.
func (all inputs) in(prefix, suffix string) inputs {
	return all.each(func(value []byte) []byte { return bytes.Join([][]byte{[]byte(prefix), value, []byte(suffix)}, nil) })
}

func (all inputs) each(change func([]byte) []byte) inputs {
	out := inputs{}
	for shape, value := range all {
		out[shape] = change(value)
	}
	return out
}

// bombs returns gzip streams that expand to 1,000 times their size. Their content is a tar archive.
func bombs(t *testing.T, size int) inputs {
	t.Helper()
	// A stream can have several members, so only one of them is compressed here.
	repeat := func(first, next []byte) []byte {
		member := zipped(t, next)
		return append(zipped(t, first), bytes.Repeat(member, size/len(member))...)
	}
	var large, empty bytes.Buffer
	require.NoError(t, tar.NewWriter(&large).WriteHeader(&tar.Header{Name: "a", Size: 1 << 32}))
	require.NoError(t, tar.NewWriter(&empty).WriteHeader(&tar.Header{Name: "a"}))
	return inputs{
		"compressed":             repeat(large.Bytes(), make([]byte, 1<<20)),
		"compressed empty files": repeat(nil, bytes.Repeat(empty.Bytes(), 2048)),
	}
}

func zipped(t *testing.T, content []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, err := w.Write(content)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return out.Bytes()
}

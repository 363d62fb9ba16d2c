package transfer_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/backup/transfer/wire"
)

// store keeps blobs in a map.
type store map[wire.Ref][]byte

func (s store) BlobSize(t format.BlobType, id format.ID) (int, bool) {
	data, found := s[wire.Ref{Type: t, ID: id}]
	return len(data), found
}

func (s store) LoadBlob(_ context.Context, t format.BlobType, id format.ID) ([]byte, error) {
	if data, found := s[wire.Ref{Type: t, ID: id}]; found {
		return data, nil
	}
	return nil, errors.New("no such blob")
}

func (s store) SaveBlob(_ context.Context, t format.BlobType, data []byte) (format.ID, error) {
	s[wire.Ref{Type: t, ID: format.Hash(data)}] = data
	return format.Hash(data), nil
}

// script is the output of a guest that ignores its input.
type script struct {
	t      testing.TB
	frames []wire.Frame
}

func (s *script) add(kind wire.Kind, payload []byte) {
	s.frames = append(s.frames, wire.Frame{Kind: kind, Payload: payload})
}

func (s *script) file(name, content string) format.Node {
	s.add(wire.KindChunk, []byte(content))
	return format.Node{Name: name, Type: format.File, Size: uint64(len(content)), Content: []format.ID{format.Hash([]byte(content))}}
}

func (s *script) dir(name string, nodes ...format.Node) format.Node {
	data, err := format.Tree{Nodes: nodes}.Encode()
	require.NoError(s.t, err)
	return s.rawDir(name, data)
}

func (s *script) rawDir(name string, data []byte) format.Node {
	s.add(wire.KindTree, data)
	id := format.Hash(data)
	return format.Node{Name: name, Type: format.Dir, Mode: fs.ModeDir, Subtree: &id}
}

// result ends a backup or a restore with the given entries of the root directory.
func (s *script) result(nodes ...format.Node) format.ID {
	root := *s.dir("", nodes...).Subtree
	s.add(wire.KindResult, resultFor(root))
	return root
}

func resultFor(root format.ID) []byte { return []byte(`{"root":"` + root.String() + `"}`) }

// app ends a backup in which /srv/app has the given entries.
func (s *script) app(nodes ...format.Node) format.ID {
	return s.result(s.dir("srv", s.dir("app", nodes...)))
}

func (s *script) bytes() []byte {
	var out bytes.Buffer
	w := wire.NewWriter(&out)
	for _, f := range s.frames {
		require.NoError(s.t, w.Write(f.Kind, f.Payload))
	}
	require.NoError(s.t, w.Flush())
	return out.Bytes()
}

type stream struct {
	io.ReadCloser
	io.Writer
}

// replay returns a session with a guest that writes the given output. The buffer receives the guest's input.
func replay(output []byte) (*transfer.Session, *bytes.Buffer) {
	var input bytes.Buffer
	return transfer.New(stream{io.NopCloser(bytes.NewReader(output)), &input}), &input
}

const maxSize = 1 << 20

var options = transfer.BackupOptions{Paths: []string{"/srv/app"}, Required: []string{"/srv/app"}, MaxSize: maxSize}

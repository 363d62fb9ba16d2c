package filetree

import (
	"archive/tar"
	"bytes"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func archiveOf(t testing.TB, headers ...tar.Header) []byte {
	var content bytes.Buffer
	w := tar.NewWriter(&content)
	for i := range headers {
		require.NoError(t, w.WriteHeader(&headers[i]))
		_, err := w.Write(bytes.Repeat([]byte("x"), int(headers[i].Size)))
		require.NoError(t, err)
	}
	require.NoError(t, w.Close())
	return content.Bytes()
}

func listArchive(content []byte) ([]File, error) {
	a, err := OpenArchive(bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	err = a.Read(func(*File, io.Reader) error { return nil })
	return a.Files, err
}

func TestArchiveBecomesATree(t *testing.T) {
	files, err := listArchive(archiveOf(t,
		tar.Header{Name: "./a/b", Size: 1, Mode: 0o600, Uid: 999},
		tar.Header{Name: "a/pipe", Typeflag: tar.TypeFifo},
		tar.Header{Name: "c", Typeflag: tar.TypeLink, Linkname: "./a/b"},
		tar.Header{Name: "a/", Typeflag: tar.TypeDir, Mode: 0o1700},
		tar.Header{Name: "a/b", Size: 2, Mode: 0o640},
	))
	require.NoError(t, err)
	require.Equal(t, []File{
		{Path: Top, Mode: fs.ModeDir | 0o755, UID: 999}, {Path: "a", Mode: fs.ModeDir | fs.ModeSticky | 0o700},
		{Path: "a/b", Mode: 0o640, Size: 2}, {Path: "c", HardLink: "a/b"},
	}, files)
}

var link = tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: "/etc"}

var escapes = [][]tar.Header{
	{{Name: "../a"}}, {{Name: "a/../../b"}}, {{Name: "/etc/passwd"}},
	{{Name: ".", Typeflag: tar.TypeSymlink, Linkname: "/"}},
	{link, {Name: "link/passwd"}}, {{Name: "link/a/b"}, link},
	{{Name: "a", Typeflag: tar.TypeLink, Linkname: "../b"}},
	{link, {Name: "a", Typeflag: tar.TypeLink, Linkname: "link"}},
	{link, {Name: "a", Typeflag: tar.TypeLink, Linkname: "link/passwd"}},
}

func TestNoEntryLeavesItsTree(t *testing.T) {
	for _, headers := range escapes {
		_, err := listArchive(archiveOf(t, headers...))
		require.ErrorContains(t, err, "the entry ", "%+v", headers)
	}
}

func TestEveryShortenedArchiveIsRefused(t *testing.T) {
	content := archiveOf(t, tar.Header{Name: "a", Size: 1}, tar.Header{Name: "b", Size: 1024})
	for size := 0; size < len(content); size += 64 {
		_, err := listArchive(content[:size])
		require.Error(t, err, "%d bytes", size)
	}
	_, err := listArchive(slices.Concat(content, content))
	require.ErrorContains(t, err, "further data follows")
	_, err = listArchive([]byte("CREATE TABLE posts;"))
	require.ErrorIs(t, err, errNoArchive)
}

func FuzzArchive(f *testing.F) {
	f.Add(archiveOf(f, link, tar.Header{Name: "a/b", Size: 1}))
	for _, headers := range escapes {
		f.Add(archiveOf(f, headers...))
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		files, err := listArchive(content)
		if err != nil {
			return
		}
		for _, file := range files[1:] {
			require.True(t, strings.HasPrefix(path.Join("/volume", file.Path), "/volume/"), file.Path)
			for _, other := range files {
				require.False(t, !other.Mode.IsDir() && strings.HasPrefix(file.Path, other.Path+"/"), file.Path)
			}
		}
	})
}

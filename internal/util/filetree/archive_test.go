package filetree

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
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
	a, err := OpenArchive(bytes.NewReader(content), Top)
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
	{{Name: "../a"}}, {{Name: "a/../../b"}}, {{Name: "/../passwd"}},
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

func pathsOf(files []File) (paths []string) {
	for i := range files {
		paths = append(paths, files[i].Path)
	}
	return paths
}

func TestCompressedArchives(t *testing.T) {
	plain := archiveOf(t, tar.Header{Name: "a", Size: 1})
	var gzipped bytes.Buffer
	zipper := gzip.NewWriter(&gzipped)
	_, err := zipper.Write(plain)
	require.NoError(t, errors.Join(err, zipper.Close()))
	encoder, err := zstd.NewWriter(nil)
	require.NoError(t, err)
	zstandard := encoder.EncodeAll(plain, nil)
	bzipped, err := hex.DecodeString("425a6839314159265359d0167bc000006cdb80c980600065800000e0001e400808200054349ea000d0d0228a06" + // Go cannot compress with bzip2.
		"86d401f7162510f71044a8eaac56fae6824041791981399415d54be17242f76ccde9a2201f177245385090d0167bc0")
	require.NoError(t, err)
	for name, content := range map[string][]byte{
		"gzip": gzipped.Bytes(), "zstd": zstandard, "bzip2": bzipped, "pzstd": append([]byte("\x50\x2a\x4d\x18\x00\x00\x00\x00"), zstandard...),
	} {
		files, err := listArchive(content)
		require.NoError(t, err, name)
		require.Equal(t, []string{Top, "a"}, pathsOf(files), name)
		_, err = listArchive(content[:len(content)-2])
		require.Error(t, err, name)

		padded := slices.Concat(content, make([]byte, 512)) // The tar of macOS pads what it writes to a pipe.
		files, err = listArchive(padded)
		require.NoError(t, err, name)
		require.Equal(t, []string{Top, "a"}, pathsOf(files), name)
		_, err = listArchive(slices.Concat(padded, content))
		require.ErrorContains(t, err, "further data follows", name)
		padded[len(content)-2]++
		_, err = listArchive(padded)
		require.Error(t, err, "%s with a wrong checksum", name)
	}
	_, err = listArchive([]byte("\xfd7zXZ\x00\x00\x04"))
	require.ErrorContains(t, err, "xz --decompress")
}

func TestArchiveOfAMacHasOnlyItsFiles(t *testing.T) {
	var content bytes.Buffer
	w := tar.NewWriter(&content)
	for _, e := range [][2]string{{"._data", appleDoubleMagic + "attributes"}, {".DS_Store", "view"}, {"data/._own", "text"}, {"data/._own2", ""}} {
		require.NoError(t, w.WriteHeader(&tar.Header{Name: e[0], Size: int64(len(e[1]))}))
		_, err := io.WriteString(w, e[1])
		require.NoError(t, err)
	}
	require.NoError(t, w.Close())
	a, err := OpenArchive(&content, Top)
	require.NoError(t, err)
	var all strings.Builder
	require.NoError(t, a.Read(func(_ *File, content io.Reader) error {
		_, err := io.Copy(&all, content)
		return err
	}))
	require.Equal(t, []string{Top, "data", "data/._own", "data/._own2"}, pathsOf(a.Files))
	require.Equal(t, "text", all.String())
}

func TestOneDirectoryOfAnArchive(t *testing.T) {
	content := archiveOf(t,
		tar.Header{Name: "/backup/db", Typeflag: tar.TypeDir, Mode: 0o700, Uid: 999}, tar.Header{Name: "/backup/db/a", Size: 1},
		tar.Header{Name: "/backup/db/b", Typeflag: tar.TypeLink, Linkname: "/backup/db/a"},
		tar.Header{Name: "/backup/db2/c", Typeflag: tar.TypeLink, Linkname: "/backup/db/a"},
	)
	list := func(dir string) ([]File, error) {
		a, err := OpenArchive(bytes.NewReader(content), dir)
		require.NoError(t, err)
		err = a.Read(func(*File, io.Reader) error { return nil })
		return a.Files, err
	}
	files, err := list("/backup/db/")
	require.NoError(t, err)
	require.Equal(t, []File{{Path: Top, Mode: fs.ModeDir | 0o700, UID: 999}, {Path: "a", Size: 1}, {Path: "b", HardLink: "a"}}, files)
	for dir, message := range map[string]string{"backup/db2": "which is outside of", "db": "has no directory", "backup/db/a": "is not a directory"} {
		_, err := list(dir)
		require.ErrorContains(t, err, message)
	}
}

func TestMaskOfAnArchivedACLIsNoPermission(t *testing.T) {
	const stored = "\x02\x00\x00\x00\x01\x00\x06\x00\xff\xff\xff\xff\x02\x00\x06\x00\x21\x00\x00\x00\x04\x00\x04\x00\xff\xff\xff\xff"
	for key, list := range map[string]string{
		"SCHILY.acl.access": "user::rw-\nuser:33:rw-\ngroup::r--\nmask::rw-\nother::---\n", "SCHILY.xattr." + accessACL: stored,
	} {
		files, err := listArchive(archiveOf(t, tar.Header{Name: "a", Mode: 0o660, PAXRecords: map[string]string{key: list}}))
		require.NoError(t, err)
		require.Equal(t, File{Path: "a", Mode: 0o640, ACL: true}, files[1], key)
	}
}

func TestSparseWriterKeepsEveryByte(t *testing.T) {
	zeros := make([]byte, 3*blockSize)
	content := slices.Concat(zeros, []byte("data"), zeros, []byte("more"), zeros)
	for _, size := range []int{1000, blockSize, len(content)} {
		file, err := os.Create(filepath.Join(t.TempDir(), "file"))
		require.NoError(t, err)
		w := &SparseWriter{File: file}
		for part := range slices.Chunk(content, size) {
			_, err := w.Write(part)
			require.NoError(t, err)
		}
		require.NoError(t, w.Close())
		written, err := os.ReadFile(file.Name())
		require.NoError(t, err)
		require.Equal(t, content, written)
		require.GreaterOrEqual(t, w.Holes, int64(7*blockSize))
	}
}

// Guests store the digest of an import.
func TestTreeDigestIsStable(t *testing.T) {
	files := []*File{{Path: "b", HardLink: "a", Size: 1}, {Path: Top, Mode: fs.ModeDir | 0o700, UID: 1, GID: 2, ModTime: 3}, {Path: "a", Mode: 0o600, Digest: "x"}}
	require.Equal(t, "sha256:c7660a688966b9a31151d85bfa618f78b41053fddc93fefd31e8bea066bb3398", TreeDigest(files))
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

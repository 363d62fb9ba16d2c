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
	"strconv"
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
	{link, {Name: "a", Typeflag: tar.TypeLink, Linkname: "link"}, {Name: "a/passwd"}},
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
		_, err = listArchive(content[:len(content)-4])
		require.Error(t, err, name)

		padded := slices.Clone(content)
		for range 2 * minPadding { // The tar of macOS pads what it writes to a pipe.
			padded = append(padded, 0)
			files, err = listArchive(padded)
			require.NoError(t, err, "%s with %d zeros", name, len(padded)-len(content))
			require.Equal(t, []string{Top, "a"}, pathsOf(files), name)
		}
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
	const stored = appleDoubleMagic + "fork"
	for _, e := range [][2]string{
		{"./._.", stored}, {"./", ""}, {"._data", stored}, {"data/", ""}, {".DS_Store", "view"},
		{"data/._own", "text"}, {"data/own", ""}, {"data/font", ""}, {"data/._font", stored}, {"data/._last", stored},
	} {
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
	require.Equal(t, []string{Top, "data", "data/._own", "data/own", "data/font", "data/._font", "data/._last"}, pathsOf(a.Files))
	require.Equal(t, "text"+stored+stored, all.String())
	require.Equal(t, 2, a.AppleDoubles)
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

func TestArchiveKeepsAttributesAndACLs(t *testing.T) {
	const none = "\xff\xff\xff\xff"
	const stored = aclHeader + "\x01\x00\x06\x00" + none + "\x02\x00\x06\x00\x21\x00\x00\x00" + "\x04\x00\x04\x00" + none +
		"\x10\x00\x06\x00" + none + "\x20\x00\x00\x00" + none
	const named = "user::rw-\nuser:www-data:rw-\ngroup::r--\nmask::rw-\nother::---\n"
	read := func(records map[string]string) ([]File, error) {
		return listArchive(archiveOf(t, tar.Header{Name: "a", Mode: 0o660, PAXRecords: records}))
	}
	for name, records := range map[string]map[string]string{
		"GNU tar with --acls":              {"SCHILY.acl.access": strings.Replace(named, "www-data", "33", 1)},
		"GNU tar with --acls and --xattrs": {"SCHILY.acl.access": named, "SCHILY.xattr." + accessACL: stored},
		"bsdtar":                           {"SCHILY.acl.access": "user::rw-,group::r--,other::---,user:www-data:rw-:33,mask::rw-"},
	} {
		records["SCHILY.xattr.user.a%3Db"], records["SCHILY.xattr.security.selinux"] = "value", "label"
		files, err := read(records)
		require.NoError(t, err, name)
		require.Equal(t, File{Path: "a", Mode: 0o640, Attributes: []Attribute{{accessACL, stored}, {"user.a=b", "value"}}}, files[1], name)
		require.True(t, files[1].HasOwnersUpTo(33), name)
		require.False(t, files[1].HasOwnersUpTo(32), name)
	}
	files, err := read(map[string]string{"SCHILY.acl.access": "user::rw-\ngroup::rw-\nother::---\n"})
	require.NoError(t, err)
	require.Equal(t, File{Path: "a", Mode: 0o660}, files[1], "this ACL only repeats the mode")
	_, err = read(map[string]string{"SCHILY.acl.access": named})
	require.ErrorContains(t, err, "--xattrs --numeric-owner")
}

func TestHardLinkToAnEntryWithoutContent(t *testing.T) {
	hardLink := func(name, first string) tar.Header {
		return tar.Header{Name: name, Typeflag: tar.TypeLink, Linkname: first}
	}
	view := tar.Header{Name: ".DS_Store", Size: 1}
	files, err := listArchive(archiveOf(t, link, view, tar.Header{Name: "pipe", Typeflag: tar.TypeFifo},
		hardLink("copy/link", "link"), hardLink("copy/.DS_Store", ".DS_Store"), hardLink("copy/other-pipe", "pipe")))
	require.NoError(t, err)
	require.Equal(t, []string{Top, "link", "copy", "copy/link"}, pathsOf(files))
	require.Equal(t, File{Path: "copy/link", Mode: fs.ModeSymlink, Link: "/etc"}, files[3])
	_, err = listArchive(archiveOf(t, view, hardLink("report", ".DS_Store")))
	require.ErrorContains(t, err, "which is no earlier file", "the report would be lost")
}

func TestOnlyAFullBackupOfGNUTarIsImported(t *testing.T) {
	for listing, complete := range map[string]bool{"Ya\x00Dsub\x00\x00": true, "Ya\x00Nunchanged\x00\x00": false} {
		var gnu bytes.Buffer
		w := tar.NewWriter(&gnu)
		require.NoError(t, w.WriteHeader(&tar.Header{Name: "data", Typeflag: typeListedDir, Size: int64(len(listing))}))
		_, err := io.WriteString(w, listing)
		require.NoError(t, errors.Join(err, w.Close()))
		pax := archiveOf(t, tar.Header{Name: "data", Typeflag: tar.TypeDir, PAXRecords: map[string]string{"GNU.dumpdir": listing}})
		for _, content := range [][]byte{gnu.Bytes(), pax} {
			files, err := listArchive(content)
			if !complete {
				require.ErrorContains(t, err, `lacks its file "unchanged"`)
				continue
			}
			require.NoError(t, err)
			require.Equal(t, File{Path: "data", Mode: fs.ModeDir}, files[1])
		}
	}
}

func TestLongListOfHolesHasARemedy(t *testing.T) {
	holes := "1000000\n" + strings.Repeat("1\n", 2_000_000)
	var content bytes.Buffer
	w := tar.NewWriter(&content)
	records := map[string]string{"GNU.SPARSE.major": "1", "GNU.SPARSE.minor": "0", "GNU.SPARSE.realsize": "1000000000"} // Package tar omits the real keys.
	require.NoError(t, w.WriteHeader(&tar.Header{Name: "table", Size: int64(len(holes)), PAXRecords: records}))
	_, err := io.WriteString(w, holes)
	require.NoError(t, errors.Join(err, w.Close()))
	_, err = listArchive(bytes.ReplaceAll(content.Bytes(), []byte("SPARSE"), []byte("sparse")))
	require.ErrorContains(t, err, "without --sparse")
}

func TestEntryThatNoBackupHoldsIsRefusedAtOnce(t *testing.T) {
	levels := func(count int) string { return strings.Repeat("d/", count-1) + "file" }
	_, err := listArchive(archiveOf(t, tar.Header{Name: levels(maxLevels)}))
	require.NoError(t, err)
	for name, message := range map[string]string{
		levels(maxLevels + 1): "levels of directories", levels(100_000): "levels of directories",
		strings.Repeat("n", MaxName+1): "a name of more than", strings.Repeat(strings.Repeat("n", 100)+"/", 40) + "file": "a path of more than",
	} {
		a, err := OpenArchive(bytes.NewReader(archiveOf(t, tar.Header{Name: name, Size: 1})), Top)
		require.NoError(t, err)
		err = a.Read(func(*File, io.Reader) error { return errors.New("the content was read") })
		require.ErrorContains(t, err, message)
		require.Less(t, len(err.Error()), 300)
	}
	require.ErrorContains(t, new(File).CheckLimits(MaxEntries), "more than 2000000 files")

	wide := []File{{Path: Top, Mode: fs.ModeDir}}
	for i := range maxChildren + 1 {
		wide = append(wide, File{Path: strconv.Itoa(i)})
	}
	require.NoError(t, Check(wide[:len(wide)-1]))
	require.ErrorContains(t, Check(wide), "spread them over subdirectories")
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

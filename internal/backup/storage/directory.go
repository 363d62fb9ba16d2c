package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

const (
	// temporaryPrefix starts the name of a file until the file is complete. Restic ignores such names.
	temporaryPrefix = ".incomplete-"
	// temporaryLifetime is the age at which a temporary file counts as the remains of a crash.
	temporaryLifetime = time.Hour
)

// NewDirectory returns a Backend that stores files below root. It never creates root: while root is missing, for example
// because its volume is not mounted, the Backend is unavailable.
func NewDirectory(root string) Backend { return directory{root} }

type directory struct{ root string }

// resolve returns the path of a file.
func (d directory) resolve(ctx context.Context, name string) (string, error) {
	if err := checkName(name); err != nil {
		return "", err
	}
	if err := ctx.Err(); err != nil {
		return "", unavailable(err)
	}
	return filepath.Join(d.root, filepath.FromSlash(name)), d.checkRoot()
}

func (d directory) checkRoot() error {
	info, err := os.Stat(d.root)
	if err != nil {
		return unavailable(fmt.Errorf("%w; create or mount the backup directory", err))
	}
	if !info.IsDir() {
		return unavailable(fmt.Errorf("%s is not a directory", d.root))
	}
	return nil
}

func (d directory) Save(ctx context.Context, name string, data []byte) error {
	err := d.write(ctx, name, data, os.Rename)
	if errors.Is(err, ErrNoSpace) && mayUseReserve(ctx) && d.releaseReserve() {
		return d.write(ctx, name, data, os.Rename)
	}
	return err
}

func (d directory) Create(ctx context.Context, name string, data []byte) error {
	return d.write(ctx, name, data, func(temporary, target string) error {
		if err := os.Link(temporary, target); err == nil {
			return nil
		}
		// The target exists, or the file system has no hard links.
		_, err := os.Lstat(target)
		if errors.Is(err, fs.ErrNotExist) {
			return os.Rename(temporary, target)
		}
		if err != nil {
			return err
		}
		return ErrExists
	})
}

func (d directory) write(ctx context.Context, name string, data []byte, publish func(temporary, target string) error) error {
	target, err := d.resolve(ctx, name)
	if err != nil {
		return err
	}
	if err := d.mkdir(path.Dir(name)); err != nil {
		return unwritable(err)
	}
	// Only packs are refused, because pruning must write locks and an index before it can free space.
	if isPack(name) && !mayUseReserve(ctx) {
		if err := checkSpace(filepath.Dir(target), len(data)); err != nil {
			return unavailable(err)
		}
		_ = d.keepReserve() // A backup works without the reserve, and the next pack tries again.
	}
	f, err := os.CreateTemp(filepath.Dir(target), temporaryPrefix)
	if err != nil {
		return unwritable(err)
	}
	defer func() { _ = os.Remove(f.Name()) }()
	if _, err = f.Write(data); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = publish(f.Name(), target)
	}
	if err == nil {
		err = atomicfile.Sync(filepath.Dir(target))
	}
	if err != nil && !errors.Is(err, ErrExists) {
		return unavailable(err)
	}
	return err
}

func isPack(name string) bool {
	return path.Base(path.Dir(path.Dir(name))) == "data" && len(path.Base(path.Dir(name))) == 2
}

// mkdir creates a directory and its parents below the root, and makes their entries durable.
func (d directory) mkdir(name string) error {
	dir := filepath.Join(d.root, filepath.FromSlash(name))
	if _, err := os.Stat(dir); name == "." || !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.mkdir(path.Dir(name)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return atomicfile.Sync(filepath.Dir(dir))
}

// removeIfAbandoned frees the space of an interrupted write. It ignores errors, because the next list tries again.
func removeIfAbandoned(file string) {
	if info, err := os.Lstat(file); err == nil && time.Since(info.ModTime()) > temporaryLifetime {
		_ = os.Remove(file)
	}
}

// checkAbsent returns nil if err means that file does not exist. A symbolic link whose target is missing can point to a
// volume that is not mounted, so it makes the file unavailable.
func (d directory) checkAbsent(file string, err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		return unavailable(err)
	}
	for root := filepath.Clean(d.root); len(file) > len(root); file = filepath.Dir(file) {
		if info, err := os.Lstat(file); err == nil && info.Mode()&fs.ModeSymlink != 0 {
			if _, err := os.Stat(file); err != nil {
				return unavailable(fmt.Errorf("cannot follow a symbolic link: %w", err))
			}
		}
	}
	return d.checkRoot()
}

func (d directory) Load(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	file, err := d.resolve(ctx, name)
	if err != nil {
		return nil, err
	}
	f, err := os.Open(file)
	if err != nil {
		if err := d.checkAbsent(file, err); err != nil {
			return nil, err
		}
		return nil, notFound(name)
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return nil, unavailable(err)
	}
	data := make([]byte, max(0, min(length, info.Size()-offset)))
	if _, err := io.ReadFull(io.NewSectionReader(f, offset, int64(len(data))), data); err != nil {
		if errors.Is(err, syscall.EIO) {
			err = fmt.Errorf("%w: %w", ErrUnreadable, err)
		}
		return nil, unavailable(err)
	}
	return data, nil
}

// resolveDir is like resolve, but also accepts the root.
func (d directory) resolveDir(ctx context.Context, dir string) (string, error) {
	if dir == "." {
		return d.root, d.checkRoot()
	}
	return d.resolve(ctx, dir)
}

func (d directory) Children(ctx context.Context, dir string) (names []string, _ error) {
	top, err := d.resolveDir(ctx, dir)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(top)
	if err != nil {
		return nil, d.checkAbsent(top, err)
	}
	for _, entry := range entries {
		file := filepath.Join(top, entry.Name())
		switch info, err := os.Stat(file); {
		case checkName(entry.Name()) != nil || strings.HasPrefix(entry.Name(), temporaryPrefix) || entry.Name() == "lost+found":
		case err != nil:
			if err := d.checkAbsent(file, err); err != nil {
				return nil, err
			}
		case info.IsDir():
			names = append(names, entry.Name()+"/")
		default:
			names = append(names, entry.Name())
		}
	}
	return names, nil
}

func (d directory) List(ctx context.Context, dir string) ([]File, error) {
	top, err := d.resolveDir(ctx, dir)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(top); err != nil {
		return nil, d.checkAbsent(top, err)
	}
	var files []File
	err = fs.WalkDir(os.DirFS(top), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		file := filepath.Join(top, filepath.FromSlash(name))
		if strings.HasPrefix(entry.Name(), temporaryPrefix) {
			removeIfAbandoned(file)
			return nil
		}
		info, err := os.Stat(file)
		switch {
		case err != nil && entry.Type().IsRegular() && errors.Is(err, fs.ErrNotExist):
			// Another process removed the file.
			return nil
		case err != nil:
			return err
		case !info.Mode().IsRegular():
			return fmt.Errorf("%s in %s is not a regular file", name, top)
		case len(files) == maxFiles:
			return errTooManyFiles
		}
		files = append(files, File{Name: name, Size: info.Size(), ModTime: info.ModTime()})
		return ctx.Err()
	})
	if err != nil {
		return nil, unavailable(err)
	}
	return files, nil
}

func (d directory) Remove(ctx context.Context, name string) error {
	file, err := d.resolve(ctx, name)
	if err != nil {
		return err
	}
	if err := os.Remove(file); err != nil {
		return d.checkAbsent(file, err)
	}
	if err := atomicfile.Sync(filepath.Dir(file)); err != nil {
		return unavailable(err)
	}
	return nil
}

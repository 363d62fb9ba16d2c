package repository

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

// mirrorCopies is the number of copies of a file that Mirror holds in memory.
const mirrorCopies = 4

// mirrorOrder lists the parts of a repository so that an interrupted copy is a valid repository with fewer snapshots.
var mirrorOrder = []string{keysDir, configFile, dataDir, damagedDir, indexDir, secretsDir, snapshotsDir}

// CheckMirror returns an error if the destination contains another repository than the source.
func CheckMirror(ctx context.Context, from, to storage.Backend) error {
	source, err := from.Load(ctx, configFile, 0, maxSmallFileSize)
	if err != nil {
		return err
	}
	existing, err := newRepository(to, Options{}).loadConfig(ctx)
	switch {
	case errors.Is(err, ErrNotFound):
		return nil
	case err == nil && !bytes.Equal(source, existing):
		return errors.New("the destination has a different repository of the same name")
	}
	return err
}

// Mirror copies a repository's files, and reads each one back. It requires no password, and can be repeated.
type Mirror struct {
	From, To storage.Backend
	// intact contains the names of the copied files whose content matches their name. Such a file never changes.
	intact sync.Map
}

// Begin copies the packs, which are most of a repository. The source may be in use meanwhile. Nothing in the destination
// refers to these packs yet, so it does no harm if the source drops some of them.
func (m *Mirror) Begin(ctx context.Context) error {
	_, err := m.copyParts(ctx, []string{keysDir, configFile, dataDir}, true)
	return err
}

// Finish copies the rest, and removes what the source has dropped since Begin. Nothing may write to the source meanwhile.
func (m *Mirror) Finish(ctx context.Context) error {
	files, err := m.copyParts(ctx, mirrorOrder, false)
	if err != nil {
		return err
	}
	for _, f := range files {
		m.intact.Delete(f.Name)
	}
	for name := range m.intact.Range {
		if err := m.To.Remove(ctx, name.(string)); err != nil {
			return err
		}
	}
	return nil
}

// copyParts returns all files of the source.
func (m *Mirror) copyParts(ctx context.Context, parts []string, inUse bool) ([]storage.File, error) {
	if err := CheckMirror(ctx, m.From, m.To); err != nil {
		return nil, err
	}
	files, err := m.From.List(ctx, ".")
	if err != nil {
		return nil, err
	}
	size := func(f storage.File) int64 { return mirrorCopies * f.Size }
	for _, part := range parts {
		var selected []storage.File
		for _, f := range files {
			_, copied := m.intact.Load(f.Name)
			if top, _, _ := strings.Cut(f.Name, "/"); top == part && !copied {
				selected = append(selected, f)
			}
		}
		if err := forEach(ctx, selected, size, func(ctx context.Context, i int) error { return m.copyFile(ctx, selected[i], inUse) }); err != nil {
			return nil, err
		}
	}
	return files, nil
}

func (m *Mirror) copyFile(ctx context.Context, f storage.File, inUse bool) error {
	data, err := m.From.Load(ctx, f.Name, 0, f.Size+1)
	if inUse && errors.Is(err, storage.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	if err := saveVerified(ctx, m.To, f, data); err != nil {
		return err
	}
	if fmt.Sprintf("%x", sha256.Sum256(data)) == path.Base(f.Name) {
		m.intact.Store(f.Name, true)
	}
	return nil
}

func saveVerified(ctx context.Context, to storage.Backend, f storage.File, data []byte) error {
	if copied, err := to.Load(ctx, f.Name, 0, f.Size+1); err == nil && bytes.Equal(copied, data) {
		return nil
	}
	if err := to.Save(ctx, f.Name, data); err != nil {
		return err
	}
	copied, err := to.Load(ctx, f.Name, 0, f.Size+1)
	if err == nil && !bytes.Equal(copied, data) {
		return fmt.Errorf("%w: the copy of %s differs from the original", storage.ErrUnavailable, f.Name)
	}
	return err
}

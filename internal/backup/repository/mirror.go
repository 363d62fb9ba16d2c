package repository

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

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

// Mirror copies a repository's files, and reads each one back. It requires no password, and can be repeated. Nothing may
// write to the source meanwhile.
func Mirror(ctx context.Context, from, to storage.Backend) error {
	if err := CheckMirror(ctx, from, to); err != nil {
		return err
	}
	files, err := from.List(ctx, ".")
	if err != nil {
		return err
	}
	size := func(f storage.File) int64 { return mirrorCopies * f.Size }
	for _, part := range mirrorOrder {
		var selected []storage.File
		for _, f := range files {
			if top, _, _ := strings.Cut(f.Name, "/"); top == part {
				selected = append(selected, f)
			}
		}
		if err := forEach(ctx, selected, size, func(ctx context.Context, i int) error { return mirrorFile(ctx, from, to, selected[i]) }); err != nil {
			return err
		}
	}
	return nil
}

func mirrorFile(ctx context.Context, from, to storage.Backend, f storage.File) error {
	data, err := from.Load(ctx, f.Name, 0, f.Size+1)
	if err != nil {
		return err
	}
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

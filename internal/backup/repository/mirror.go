package repository

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

// mirrorConcurrency is the number of files that Mirror holds in memory.
const mirrorConcurrency = 4

// mirrorOrder lists the parts of a repository so that an interrupted copy is a valid repository with fewer snapshots.
var mirrorOrder = []string{keysDir, configFile, dataDir, damagedDir, indexDir, secretsDir, snapshotsDir}

// List returns the directories of a location that contain a repository, in order.
func List(ctx context.Context, location storage.Backend) (dirs []string, _ error) {
	files, err := location.List(ctx, ".")
	for _, f := range files {
		if dir, ok := strings.CutSuffix(f.Name, "/"+configFile); ok {
			dirs = append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	return dirs, err
}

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
	for _, part := range mirrorOrder {
		copies, ctx := errgroup.WithContext(ctx)
		copies.SetLimit(mirrorConcurrency)
		for _, f := range files {
			if top, _, _ := strings.Cut(f.Name, "/"); top == part {
				copies.Go(func() error { return mirrorFile(ctx, from, to, f) })
			}
		}
		if err := copies.Wait(); err != nil {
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

package repository

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

// maxSearched limits the directories of one level that List searches.
const maxSearched = 100_000

// List returns the directories of a location that contain a repository or its remains, in order. It searches up to depth
// levels, and does not list the files below a repository's top directory.
func List(ctx context.Context, location storage.Backend, depth int) (found []string, _ error) {
	for level := []string{"."}; depth >= 0; depth-- {
		var next []string
		var mu sync.Mutex
		err := forEach(ctx, level, nil, func(ctx context.Context, i int) error {
			names, err := location.Children(ctx, level[i])
			mu.Lock()
			defer mu.Unlock()
			lostConfig := depth == 0 && slices.Contains(names, snapshotsDir+"/")
			if level[i] != "." && slices.Contains(names, configFile) || lostConfig {
				found = append(found, level[i])
				return err
			}
			for _, name := range names {
				if depth > 0 && strings.HasSuffix(name, "/") {
					next = append(next, path.Join(level[i], name))
				}
			}
			if len(next) > maxSearched {
				return fmt.Errorf("%w: it has more than %d directories; use a prefix that contains only backups", storage.ErrUnavailable, maxSearched)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		level = next
	}
	slices.Sort(found)
	return found, nil
}

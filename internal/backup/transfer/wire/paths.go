package wire

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"socialweb.computer/infra-apiserver/internal/util/filetree"
)

// Both sides enforce these limits on a backup.
const (
	// MaxEntries limits the number of files, directories and links.
	MaxEntries = filetree.MaxEntries
	// MaxDepth limits the number of names in a path.
	MaxDepth = filetree.MaxDepth
	// MaxOutsideLinks limits the length of Result.OutsideLinks.
	MaxOutsideLinks = 4
	maxPatterns     = 32
)

// CheckExclude checks the number and the syntax of the patterns for Request.Exclude.
func CheckExclude(patterns []string) error {
	if len(patterns) > maxPatterns {
		return fmt.Errorf("data.exclude has %d patterns; use at most %d", len(patterns), maxPatterns)
	}
	for _, p := range patterns {
		if _, err := path.Match(p, ""); err != nil || !path.IsAbs(p) || path.Clean(p) != p {
			return fmt.Errorf("data.exclude has the invalid pattern %q; use an absolute and clean pattern such as /srv/app/*.log", p)
		}
	}
	return nil
}

// Selection arranges the declared paths as a tree. A Selection maps each name in a directory to the
// Selection below that name. The nil Selection stands for a declared path, and selects everything.
type Selection map[string]Selection

// Select returns the Selection for the root directory. It refuses paths that are relative, are not
// clean, or overlap.
func Select(paths []string) (Selection, error) {
	if len(paths) == 0 {
		return nil, errors.New("at least one path is required")
	}
	root := Selection{}
	for _, p := range paths {
		if !path.IsAbs(p) || path.Clean(p) != p || p == "/" || strings.ContainsRune(p, 0) {
			return nil, fmt.Errorf("the path %q must be absolute, clean and below the root directory", p)
		}
		at, names := root, strings.Split(p[1:], "/")
		for i, name := range names {
			next, exists := at[name]
			last := i == len(names)-1
			if exists && (last || next == nil) {
				return nil, fmt.Errorf("the path %q overlaps another path", p)
			}
			if !exists && !last {
				next = Selection{}
			}
			at[name], at = next, next
		}
	}
	return root, nil
}

package bindings

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"socialweb.computer/infra-apiserver/internal/kcp/export"
)

// ListBound returns the workspaces that bind the export. It queries every shard once. A non-nil
// error explains why the result may be incomplete.
func ListBound(ctx context.Context, e *export.Client) (workspaces map[string]bool, missing error) {
	shown, missing := New(Config{Export: e}).list(ctx)
	workspaces = map[string]bool{}
	for ws := range shown {
		workspaces[ws] = true
	}
	return workspaces, missing
}

// list finds the workspaces that bind the export by querying every shard. It returns a map from
// each workspace to the URL of its shard. A non-nil error explains why the map may be incomplete.
func (w *Watcher) list(ctx context.Context) (shown map[string]string, missing error) {
	shown = map[string]string{}
	var urls []string
	slice, err := w.Export.Slice(ctx)
	if err == nil {
		urls, err = slices.Clone(slice.URLs), slice.Incomplete
	}
	errs := []error{err}
	for _, u := range w.lastSeenURLs() {
		if !slices.Contains(urls, u) {
			urls = append(urls, u)
		}
	}
	failed := map[string]error{}
	for _, u := range urls {
		if err := w.listAt(ctx, u, shown); err != nil {
			failed[u] = fmt.Errorf("%s: %w", u, err)
		}
	}
	for u, err := range failed {
		if slice != nil && !slices.Contains(slice.URLs, u) && !w.hasMissingWorkspace(u, shown) {
			continue // Every workspace that was last seen on this removed shard has moved to another shard.
		}
		errs = append(errs, err)
	}
	return shown, errors.Join(errs...)
}

// listAt lists the workspaces of the shard at URL u, and adds them to the given map.
func (w *Watcher) listAt(ctx context.Context, u string, shown map[string]string) error {
	all, err := w.Export.BindingsIn(ctx, u, export.AllWorkspaces)
	for i := range all {
		ws := all[i].Annotations[export.ClusterAnnotation]
		if ws == "" {
			return fmt.Errorf("APIBinding %s does not identify its workspace", all[i].Name)
		}
		shown[ws] = u
	}
	return err
}

// lastSeenURLs returns the shard URLs at which the bound workspaces were last seen.
func (w *Watcher) lastSeenURLs() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []string
	for _, s := range w.known {
		if s.at != "" && !s.gone && !slices.Contains(out, s.at) {
			out = append(out, s.at)
		}
	}
	slices.Sort(out)
	return out
}

// hasMissingWorkspace reports whether the given map lacks a workspace that was last seen at URL u.
func (w *Watcher) hasMissingWorkspace(u string, shown map[string]string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for ws, s := range w.known {
		if s.at == u && !s.gone && shown[ws] == "" {
			return true
		}
	}
	return false
}

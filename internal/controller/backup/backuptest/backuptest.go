// Package backuptest provides a guest and a storage for tests of the backup controller.
package backuptest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/backup/transfer"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Storage is one location for all workspaces and Secrets.
type Storage struct {
	Backend  storage.Backend
	Password string
	// Err, if set, makes Locate fail.
	Err error
}

// Locate implements backup.Storage.
func (s *Storage) Locate(context.Context, string, *v1alpha1.SecretReference) (storage.Backend, []string, error) {
	if s.Err != nil {
		return nil, nil, s.Err
	}
	return s.Backend, []string{s.Password}, nil
}

// Guest implements backup.Guest. Each declared path is one file. A Guest is not safe for concurrent use.
type Guest struct {
	// Delivered is the Secret that the guest has.
	Delivered map[string][]byte
	// Inherited is the record that InheritImages has received.
	Inherited *project.ImageRecord
	// Machine is the guest's architecture.
	Machine string
	// Files maps each path to its content.
	Files map[string]string
	// HasUserData is true once the guest is configured.
	HasUserData bool
	// FenceID is not empty while the guest is fenced. To simulate a restart, clear it.
	FenceID string
	Killed  bool
	// ProgramsEnded is true from a last backup until the guest restarts. Only a guest with Unmanaged sets it.
	ProgramsEnded bool
	// Unmanaged means that the user data starts programs outside systemd. Restarts counts the restarts that they require.
	Unmanaged bool
	Restarts  int
	// Inconsistent, OutsideLinks and Warning become the fields of the same names in each BackupResult.
	Inconsistent string
	OutsideLinks []string
	Warning      string
	// Preparation and Listening are the results of Prepare and Ports.
	Preparation guest.Preparation
	// PreparedWith is the Secret that Prepare has received.
	PreparedWith map[string][]byte
	Listening    guest.Ports
	// Unsaved is the result of UnsavedMounts.
	Unsaved []string
	// MaxSpool is the option of the last backup.
	MaxSpool *int64
	// Before is optional. It runs before each method except Close, and its error fails the method.
	Before func(ctx context.Context, method string) error

	fences int
}

// Running reports whether the guest's processes can change its files.
func (g *Guest) Running() bool {
	return g.HasUserData && g.FenceID == "" && !g.Killed && !g.ProgramsEnded
}

func (g *Guest) resume() error {
	if !g.ProgramsEnded || g.FenceID != "" {
		return nil
	}
	g.ProgramsEnded = false
	g.Restarts++
	return transfer.ErrRestarting
}

func (g *Guest) before(ctx context.Context, method string) error {
	if g.Before != nil {
		if err := g.Before(ctx, method); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// Phase implements backup.Guest.
func (g *Guest) Phase(ctx context.Context) (guest.Phase, error) {
	if !g.HasUserData {
		return guest.Unconfigured, g.before(ctx, "Phase")
	}
	return guest.Done, g.before(ctx, "Phase")
}

// Prepare implements backup.Guest.
func (g *Guest) Prepare(ctx context.Context, _ string, secret map[string][]byte) (guest.Preparation, error) {
	g.PreparedWith = secret
	return g.Preparation, g.before(ctx, "Prepare")
}

// HasSecret implements backup.Guest.
func (g *Guest) HasSecret(ctx context.Context, data map[string][]byte) (bool, error) {
	if err := g.before(ctx, "HasSecret"); err != nil {
		return false, err
	}
	return maps.EqualFunc(g.Delivered, data, bytes.Equal), nil
}

// InheritImages implements backup.Guest.
func (g *Guest) InheritImages(ctx context.Context, record project.ImageRecord) error {
	g.Inherited = &record
	return g.before(ctx, "InheritImages")
}

// Ports implements backup.Guest.
func (g *Guest) Ports(ctx context.Context) (guest.Ports, error) {
	return g.Listening, g.before(ctx, "Ports")
}

// UnsavedMounts implements backup.Guest.
func (g *Guest) UnsavedMounts(ctx context.Context, _ []string) ([]string, error) {
	return slices.Clone(g.Unsaved), g.before(ctx, "UnsavedMounts")
}

// Architecture implements backup.Guest.
func (g *Guest) Architecture(context.Context) (string, error) { return g.Machine, nil }

// Backup implements backup.Guest.
func (g *Guest) Backup(ctx context.Context, store transfer.Store, o transfer.BackupOptions) (r transfer.BackupResult, err error) {
	if err := g.before(ctx, "Backup"); err != nil {
		return r, err
	}
	if !o.Fence && !o.Shutdown {
		if err := g.resume(); err != nil {
			return r, err
		}
	}
	g.MaxSpool = o.MaxSpool
	files := map[string]string{}
	for _, path := range o.Paths {
		content, found := g.Files[path]
		switch {
		case found:
			files[path[1:]], r.Paths, r.Size = content, append(r.Paths, path), r.Size+int64(len(content))
		case slices.Contains(o.Required, path):
			return r, fmt.Errorf("%w: %s", transfer.ErrPathMissing, path)
		default:
			r.Missing = append(r.Missing, path)
		}
	}
	if (o.Fence || o.Shutdown) && g.Unmanaged && g.FenceID == "" {
		g.ProgramsEnded = true
	}
	if o.Fence {
		g.fence()
	}
	r.FenceID, r.Inconsistent, r.OutsideLinks, r.Warning = g.FenceID, g.Inconsistent, g.OutsideLinks, g.Warning
	r.Tree, err = save(ctx, store, files)
	if o.Progress != nil {
		o.Progress(r.Size, r.Size)
	}
	return r, err
}

// save stores a directory. The keys of files are relative paths.
func save(ctx context.Context, store transfer.Store, files map[string]string) (format.ID, error) {
	var tree format.Tree
	directories := map[string]map[string]string{}
	for _, path := range slices.Sorted(maps.Keys(files)) {
		name, rest, isDirectory := strings.Cut(path, "/")
		if isDirectory {
			if directories[name] == nil {
				directories[name] = map[string]string{}
			}
			directories[name][rest] = files[path]
			continue
		}
		node := format.Node{Name: name, Type: format.File, Mode: 0o644, Size: uint64(len(files[path]))}
		for chunk := range slices.Chunk([]byte(files[path]), format.ChunkSize) {
			id, err := store.SaveBlob(ctx, format.DataBlob, chunk)
			if err != nil {
				return id, err
			}
			node.Content = append(node.Content, id)
		}
		tree.Nodes = append(tree.Nodes, node)
	}
	for _, name := range slices.Sorted(maps.Keys(directories)) {
		id, err := save(ctx, store, directories[name])
		if err != nil {
			return id, err
		}
		tree.Nodes = append(tree.Nodes, format.Node{Name: name, Type: format.Dir, Mode: fs.ModeDir | 0o755, Subtree: &id})
	}
	encoded, err := tree.Encode()
	if err != nil {
		return format.ID{}, err
	}
	return store.SaveBlob(ctx, format.TreeBlob, encoded)
}

// Restore implements backup.Guest.
func (g *Guest) Restore(ctx context.Context, source transfer.Source, o transfer.RestoreOptions) (r transfer.RestoreResult, err error) {
	if err := g.before(ctx, "Restore"); err != nil {
		return r, err
	}
	if g.HasUserData {
		return r, transfer.ErrConfigured
	}
	files, err := Read(ctx, source, o.Tree)
	if g.Files == nil {
		g.Files = map[string]string{}
	}
	for path, content := range files {
		g.Files[path], r.Size = content, r.Size+int64(len(content))
	}
	if o.Progress != nil {
		o.Progress(r.Size, r.Size)
	}
	return r, err
}

// Read returns the files of a tree by their absolute paths.
func Read(ctx context.Context, source transfer.Source, id format.ID) (map[string]string, error) {
	encoded, err := source.LoadBlob(ctx, format.TreeBlob, id)
	if err != nil {
		return nil, err
	}
	tree, err := format.DecodeTree(encoded)
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for _, node := range tree.Nodes {
		if node.Type == format.Dir {
			below, err := Read(ctx, source, *node.Subtree)
			if err != nil {
				return nil, err
			}
			for path, content := range below {
				files["/"+node.Name+path] = content
			}
			continue
		}
		var content []byte
		for _, chunk := range node.Content {
			data, err := source.LoadBlob(ctx, format.DataBlob, chunk)
			if err != nil {
				return nil, err
			}
			content = append(content, data...)
		}
		files["/"+node.Name] = string(content)
	}
	return files, nil
}

func (g *Guest) fence() {
	if g.FenceID == "" {
		g.fences++
		g.FenceID = fmt.Sprintf("fence-%d", g.fences)
	}
}

// Fence implements backup.Guest.
func (g *Guest) Fence(ctx context.Context, _ []string) (string, error) {
	if err := g.before(ctx, "Fence"); err != nil {
		return "", err
	}
	g.fence()
	return g.FenceID, nil
}

// FenceState implements backup.Guest.
func (g *Guest) FenceState(ctx context.Context) (string, error) {
	err := g.before(ctx, "FenceState")
	return g.FenceID, err
}

// Unfence implements backup.Guest.
func (g *Guest) Unfence(ctx context.Context) error {
	if err := g.before(ctx, "Unfence"); err != nil {
		return err
	}
	g.FenceID = ""
	return g.resume()
}

// Kill implements backup.Guest.
func (g *Guest) Kill(ctx context.Context) error {
	if err := g.before(ctx, "Kill"); err != nil {
		return err
	}
	if g.FenceID == "" {
		return errors.New("the guest is not fenced")
	}
	g.Killed = true
	return nil
}

// Close implements backup.Guest.
func (*Guest) Close() error { return nil }

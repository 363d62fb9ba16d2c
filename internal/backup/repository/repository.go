package repository

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"

	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

const (
	// author is the user name and host name in keys and snapshots.
	author = "infra"
	// polynomial is irreducible. Only restic uses it, to split the files that it adds to the repository.
	polynomial = "25b468838dcb75"
	// maxKeys limits the key files that Open tries.
	maxKeys = 20
)

// Options configures a Repository. The zero value is ready for production.
type Options struct {
	// Clock provides the time of snapshots and locks.
	Clock clock.PassiveClock
	// KeyCost is scrypt's parameter N for a new repository. The default is DefaultKeyCost.
	KeyCost int
	// Cache is optional, and saves repeated downloads. Omit it for Check, Prune, Verify and ReadBack, which must read the storage.
	Cache *Cache
}

// Repository is an open repository. It is safe for concurrent use, and does not have to be closed. It caches the index and
// the snapshots, and notices changes by other processes.
type Repository struct {
	backend storage.Backend
	clock   clock.PassiveClock
	key     *key
	// config is the encrypted configuration, which identifies the repository.
	config []byte
	// password is the position of the password that has opened the repository.
	password int
	// brokenKeys lists the key files that did not match their hashes when the repository was opened.
	brokenKeys []format.ID

	cache *Cache
	// listed contains the last result of list for each directory whose files can be cached.
	listed sync.Map

	// abandonedLocks contains the IDs of lock files that an outage left behind.
	abandonedLocks sync.Map

	// mu guards the following fields, and the fields of each Writer.
	mu        sync.Mutex
	index     *index
	snapshots map[format.ID]Snapshot
	// brokenSnapshots lists the snapshot files that cannot be decoded.
	brokenSnapshots []format.ID
	// packSizes and marked describe the pack files, as survey found them.
	packSizes map[format.ID]int64
	marked    map[format.ID]bool
	reads     readCache
}

type config struct {
	Version    int       `json:"version"`
	ID         format.ID `json:"id"`
	Polynomial string    `json:"chunker_polynomial"`
}

func newRepository(backend storage.Backend, opts Options) *Repository {
	r := &Repository{backend: backend, clock: opts.Clock, cache: opts.Cache, index: newIndex(), marked: map[format.ID]bool{}}
	if r.clock == nil {
		r.clock = clock.RealClock{}
	}
	return r
}

// Open opens the repository with the first password that fits. It returns ErrNotFound only if the storage answers and
// contains neither a repository nor the remains of one.
func Open(ctx context.Context, backend storage.Backend, passwords []string, opts Options) (*Repository, error) {
	r := newRepository(backend, opts)
	var keys []keyFile
	err := together(
		func() (err error) { r.config, err = r.loadConfig(ctx); return err },
		func() (err error) { keys, err = r.loadKeys(ctx); return err },
	)
	if err == nil && len(keys) == 0 { // Another process can have created the repository between the two reads.
		keys, err = r.loadKeys(ctx)
	}
	if err != nil {
		return nil, err
	}
	var c config
	r.key, err = r.findKey(ctx, keys, passwords, func(k *key) bool {
		plaintext, err := k.open(r.config)
		return err == nil && json.Unmarshal(plaintext, &c) == nil
	})
	if err != nil {
		return nil, err
	}
	if c.Version != 2 {
		return nil, fmt.Errorf("%w: its format has version %d, and only version 2 is supported; for version 1, run restic migrate upgrade_repo_v2", ErrDamaged, c.Version)
	}
	return r, nil
}

// Init is like Open, but creates the repository with the first password if the storage contains none.
func Init(ctx context.Context, backend storage.Backend, passwords []string, opts Options) (*Repository, error) {
	if r, err := Open(ctx, backend, passwords, opts); !errors.Is(err, ErrNotFound) {
		return r, err
	}
	if len(passwords) == 0 || passwords[0] == "" {
		return nil, fmt.Errorf("%w: the password is empty", ErrWrongPassword)
	}
	r := newRepository(backend, opts)
	keys, err := r.loadKeys(ctx)
	if err != nil {
		return nil, err
	}
	// Restic uses the first key that a password opens. The key of an interrupted Init must therefore be reused.
	master, err := r.findKey(ctx, keys, passwords[:1], func(*key) bool { return true })
	created := ""
	if errors.Is(err, ErrWrongPassword) || errors.Is(err, ErrDamaged) {
		var data []byte
		if master, data, err = newKeyFile(passwords[0], cmp.Or(opts.KeyCost, DefaultKeyCost), r.clock.Now()); err == nil {
			created = fileName(keysDir, format.Hash(data))
			err = backend.Save(ctx, created, data)
		}
	}
	if err != nil {
		return nil, err
	}
	plaintext, err := json.Marshal(config{Version: 2, ID: format.ID(random(32)), Polynomial: polynomial})
	if err != nil {
		return nil, err
	}
	if err := backend.Create(ctx, configFile, master.seal(nil, plaintext)); err != nil && !errors.Is(err, storage.ErrExists) {
		return nil, err
	}
	if r, err = Open(ctx, backend, passwords, opts); err != nil {
		return nil, err
	}
	if _, err := master.open(r.config); err != nil && created != "" {
		// Another process created the repository with its own key.
		if err := backend.Remove(ctx, created); err != nil {
			return nil, err
		}
	}
	return r, nil
}

func (r *Repository) loadConfig(ctx context.Context) ([]byte, error) {
	data, err := r.backend.Load(ctx, configFile, 0, maxSmallFileSize)
	if !errors.Is(err, storage.ErrNotFound) {
		return data, err
	}
	for _, dir := range []string{snapshotsDir, indexDir} {
		files, err := r.list(ctx, dir)
		if err != nil {
			return nil, err
		}
		if len(files) > 0 {
			return nil, fmt.Errorf("%w: it contains backups, but the file %s is missing; restore that file", ErrDamaged, configFile)
		}
	}
	return nil, ErrNotFound
}

// checkIdentity returns an error if the repository has been removed or replaced since it was opened.
func (r *Repository) checkIdentity(ctx context.Context) error {
	data, err := r.loadConfig(ctx)
	if err == nil && !bytes.Equal(data, r.config) {
		return fmt.Errorf("%w: the repository was replaced after it was opened", storage.ErrUnavailable)
	}
	return err
}

// loadKeys returns the key files that are intact.
func (r *Repository) loadKeys(ctx context.Context) (keys []keyFile, _ error) {
	files, err := r.list(ctx, keysDir)
	if err != nil {
		return nil, err
	}
	for _, id := range sortedIDs(files)[:min(len(files), maxKeys)] {
		data, err := r.loadFile(ctx, keysDir, id, maxSmallFileSize)
		if err != nil && !errors.Is(err, storage.ErrNotFound) {
			return nil, err
		}
		if err == nil && format.Hash(data) != id {
			r.brokenKeys = append(r.brokenKeys, id)
		}
		if f, err := parseKeyFile(data); err == nil && format.Hash(data) == id {
			keys = append(keys, f)
		}
	}
	return keys, nil
}

// findKey returns the first master key that one of the passwords opens and that fits.
func (r *Repository) findKey(ctx context.Context, keys []keyFile, passwords []string, fits func(*key) bool) (*key, error) {
	if len(keys) == 0 {
		return nil, fmt.Errorf("%w: it has no readable file in %s", ErrDamaged, keysDir)
	}
	failure := ErrWrongPassword
	for i, password := range passwords {
		for _, f := range keys {
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			if master, err := f.unlock(password); err == nil {
				if fits(master) {
					r.password = i
					return master, nil
				}
				failure = fmt.Errorf("%w: the password opens a key, but that key does not open the file %s", ErrDamaged, configFile)
			}
		}
	}
	return nil, failure
}

// PasswordIndex returns the position of the repository's password among those that Open has received.
func (r *Repository) PasswordIndex() int { return r.password }

// Size returns the bytes that the repository's packs occupy, which is what the limit of Begin applies to.
func (r *Repository) Size(ctx context.Context) (int64, error) {
	files, err := r.list(ctx, dataDir)
	var size int64
	for _, f := range files {
		size += f.Size
	}
	return size, err
}

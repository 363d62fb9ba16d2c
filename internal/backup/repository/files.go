package repository

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

// The files and directories of a repository.
const (
	configFile   = "config"
	keysDir      = "keys"
	locksDir     = "locks"
	snapshotsDir = "snapshots"
	indexDir     = "index"
	dataDir      = "data"
	damagedDir   = "damaged"
	refusedDir   = "refused"
	secretsDir   = "secrets"
)

const (
	// maxFileSize limits an index, a snapshot and the header of a pack, both before and after decompression.
	maxFileSize = 64 << 20
	// maxSmallFileSize limits the configuration and a key file.
	maxSmallFileSize = 64 << 10
	// maxSecretFileSize allows for a Secret of 1 MiB in base64, with the names of its keys.
	maxSecretFileSize = 4 << 20
	// compressedJSON is the first byte of a file that contains compressed JSON.
	compressedJSON = 2
)

// The constructors fail only for invalid options.
var (
	encoder = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(2), zstd.WithWindowSize(512<<10), zstd.WithEncoderCRC(false))
		return e
	})
	decoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(2), zstd.WithDecoderMaxMemory(maxFileSize))
		return d
	})
)

func fileName(dir string, id format.ID) string {
	s := id.String()
	if dir == dataDir {
		return path.Join(dir, s[:2], s)
	}
	return path.Join(dir, s)
}

// list returns the files of a directory by ID. It ignores other names, such as restic's temporary files.
func (r *Repository) list(ctx context.Context, dir string) (map[format.ID]storage.File, error) {
	files, err := r.backend.List(ctx, dir)
	if err != nil {
		return nil, err
	}
	byID := make(map[format.ID]storage.File, len(files))
	for _, f := range files {
		if id, err := format.ParseID(path.Base(f.Name)); err == nil && fileName(dir, id) == dir+"/"+f.Name {
			byID[id] = f
		}
	}
	if fromBucket(byID) && r.cache != nil && dir != locksDir {
		r.listed.Store(dir, byID)
	}
	return byID, nil
}

// fromBucket reports whether a list is known to come from S3.
func fromBucket(files map[format.ID]storage.File) bool {
	for _, f := range files {
		return f.ETag != ""
	}
	return false
}

// saveJSON compresses and encrypts v. It returns the file's ID even if the storage fails, because the file can exist anyway.
func (r *Repository) saveJSON(ctx context.Context, dir string, v any) (format.ID, error) {
	plaintext, err := json.Marshal(v)
	if err != nil {
		return format.ID{}, err
	}
	data := r.key.seal(nil, encoder().EncodeAll(plaintext, []byte{compressedJSON}))
	id := format.Hash(data)
	return id, r.backend.Save(ctx, fileName(dir, id), data)
}

// loadJSON returns ErrDamaged if the file cannot be decoded.
func (r *Repository) loadJSON(ctx context.Context, dir string, id format.ID, v any) error {
	data, err := r.loadFile(ctx, dir, id, maxFileSize)
	if err != nil {
		return err
	}
	return r.openJSON(dir, id, data, v)
}

// loadListed returns the value of each listed file that can be decoded, and the IDs of the others. It downloads the files
// that known lacks concurrently, but decodes one at a time, because only their compressed size is known.
func loadListed[Stored, V any](ctx context.Context, r *Repository, dir string, files map[format.ID]storage.File, known map[format.ID]V,
	decode func(Stored, format.ID) (V, error),
) (values map[format.ID]V, broken []format.ID, err error) {
	values = make(map[format.ID]V, len(files))
	var missing []format.ID
	for id := range files {
		if v, ok := known[id]; ok {
			values[id] = v
		} else {
			missing = append(missing, id)
		}
	}
	var decoding sync.Mutex
	size := func(id format.ID) int64 { return min(files[id].Size, maxFileSize) }
	err = forEach(ctx, missing, size, func(ctx context.Context, i int) error {
		id := missing[i]
		data, err := r.loadFile(ctx, dir, id, size(id)+requestOverhead)
		if err != nil {
			return err
		}
		decoding.Lock()
		defer decoding.Unlock()
		var stored Stored
		if r.openJSON(dir, id, data, &stored) == nil {
			if v, err := decode(stored, id); err == nil {
				values[id] = v
				return nil
			}
		}
		broken = append(broken, id)
		return nil
	})
	slices.SortFunc(broken, format.ID.Compare)
	return values, broken, err
}

func (r *Repository) openJSON(dir string, id format.ID, data []byte, v any) (err error) {
	if format.Hash(data) != id {
		return fmt.Errorf("%w: %s does not match its hash", ErrDamaged, fileName(dir, id))
	}
	if data, err = r.key.open(data); err == nil {
		err = decodeJSON(data, v)
	}
	if err != nil {
		return fmt.Errorf("%w: %s: %.200s", ErrDamaged, fileName(dir, id), err.Error())
	}
	return nil
}

func decodeJSON(plaintext []byte, v any) error {
	if len(plaintext) > 0 && plaintext[0] == compressedJSON {
		var err error
		if plaintext, err = decoder().DecodeAll(plaintext[1:], nil); err != nil {
			return err
		}
	}
	return json.Unmarshal(plaintext, v)
}

// untilStable repeats a function that lists and reads files, while another process removes a listed file.
func untilStable(read func() error) error {
	for range 5 {
		if err := read(); !errors.Is(err, storage.ErrNotFound) {
			return err
		}
	}
	return fmt.Errorf("%w: its files keep changing", ErrLocked)
}

package repository

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

var sampleEntries = []entry{{length: 40}, {handle: handle{format.ID{1}, format.TreeBlob}, offset: 40, length: 50, uncompressed: 99}}

func FuzzPackHeader(f *testing.F) {
	f.Add(encodeHeader(sampleEntries))
	f.Fuzz(func(t *testing.T, header []byte) {
		if entries, err := decodeHeader(header); err == nil {
			require.True(t, bytes.Equal(header, encodeHeader(entries)), "the header changes when it is encoded again")
		}
	})
}

func FuzzKeyFile(f *testing.F) {
	_, data, err := newKeyFile(password, CheapKeyCost, start)
	require.NoError(f, err)
	f.Add(data)
	f.Add([]byte(`{"kdf":"scrypt","N":1073741824,"r":8,"p":1}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		file, err := parseKeyFile(data)
		if err != nil {
			return
		}
		require.LessOrEqual(t, 128*file.N*file.R, 128<<20, "memory of the key derivation")
		if file.N*file.R*file.P <= 1024 {
			_, err = file.unlock("wrong")
			require.Error(t, err)
		}
	})
}

// The input becomes the plaintext of an index, a snapshot and a lock, and the content of a pack. No operation must panic,
// and the existing backup must survive pruning.
func FuzzStoredFiles(f *testing.F) {
	for _, v := range []any{encodeIndex([]*pack{{entries: sampleEntries}}), scheduled.encode(), storedLock{Time: start}} {
		data, err := json.Marshal(v)
		require.NoError(f, err)
		for dir := range uint8(4) {
			f.Add(dir, data)
			f.Add(dir, encoder().EncodeAll(data, []byte{compressedJSON}))
		}
	}
	f.Fuzz(func(t *testing.T, dir uint8, data []byte) {
		fx, content := newFixture(t), files{"a": "text"}
		s := fx.backup(content)
		r := fx.open()
		name := []string{indexDir, snapshotsDir, locksDir, dataDir}[dir%4]
		if name != dataDir {
			data = r.key.seal(nil, data)
		}
		require.NoError(t, fx.memory.Save(t.Context(), fileName(name, format.Hash(data)), data))
		_, err := r.LoadBlob(t.Context(), format.TreeBlob, format.ID{1})
		require.ErrorIs(t, err, ErrDamaged)
		require.NotErrorIs(t, r.Check(t.Context()), storage.ErrUnavailable)
		require.NotErrorIs(t, r.Prune(t.Context(), Policy{KeepDays: 1, Keep: []format.ID{s.ID}}), storage.ErrUnavailable)
		requireFiles(t, fx.open(), s, content)
	})
}

package repository

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/backup/format"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
)

// SecretID returns the ID of a Secret's data in this repository. The ID reveals nothing without the password.
func (r *Repository) SecretID(data map[string][]byte) format.ID {
	plaintext, _ := json.Marshal(data) //nolint:errchkjson // it has only strings and bytes
	hash := hmac.New(sha256.New, r.key.naming)
	hash.Write(plaintext)
	return format.ID(hash.Sum(nil))
}

// Secret returns the data of a Secret, or ErrDamaged if its file is missing or corrupt.
func (r *Repository) Secret(ctx context.Context, id format.ID) (data map[string][]byte, _ error) {
	name := fileName(secretsDir, id)
	damaged := fmt.Errorf("%w: the file %s is missing or corrupt", ErrDamaged, name)
	sealed, err := r.backend.Load(ctx, name, 0, maxSecretFileSize)
	if errors.Is(err, storage.ErrNotFound) {
		return nil, damaged
	} else if err != nil {
		return nil, err
	}
	plaintext, err := r.key.open(sealed)
	if err != nil || json.Unmarshal(plaintext, &data) != nil || r.SecretID(data) != id {
		return nil, damaged
	}
	return data, nil
}

// SaveSecret stores the data of a Secret unless an intact file has it, and returns the value for Snapshot.Secret.
func (w *Writer) SaveSecret(ctx context.Context, data map[string][]byte) (format.ID, error) {
	r := w.repo
	id := r.SecretID(data)
	if _, err := r.Secret(ctx, id); !errors.Is(err, ErrDamaged) {
		return id, err
	}
	plaintext, err := json.Marshal(data)
	if err != nil {
		return id, err
	}
	return id, r.backend.Save(ctx, fileName(secretsDir, id), r.key.seal(nil, plaintext))
}

// removeSecrets removes the versions that no kept snapshot names.
func (p *pruner) removeSecrets(ctx context.Context, kept Snapshots) error {
	unused, err := p.repo.list(ctx, secretsDir)
	if err != nil {
		return err
	}
	for _, s := range kept {
		delete(unused, s.Secret)
	}
	return p.remove(ctx, secretsDir, sortedIDs(unused))
}

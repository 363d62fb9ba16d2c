package recovery

import (
	"bytes"
	"crypto/rand"
	"encoding/gob"
	"errors"

	"golang.org/x/crypto/nacl/secretbox"
	"golang.org/x/crypto/scrypt"
)

// StoredSecret is the Secret in a backup. It passes through the API server and its store sealed with the password of
// its repository, so only those who can read that password can read the Secret.
type StoredSecret struct {
	Data map[string][]byte
	// Type and Labels are empty if an earlier release wrote the backup.
	Type   string
	Labels map[string]string
	// ArchiveOnly is true if Data has only the archive of a Compose project, which was taken from the backup's files.
	ArchiveOnly bool
}

// nonceSize is the size of the random prefix of a sealed Secret, which is both its nonce and the salt of its key.
const nonceSize = 24

// sealingKey is as costly as the key of a repository, because users can choose a weak password.
func sealingKey(password string, salt []byte) *[32]byte {
	key, _ := scrypt.Key([]byte(password), salt, 1<<15, 8, 1, 32) // The parameters are valid.
	return (*[32]byte)(key)
}

// Seal encrypts the Secret. It uses gob, because an answer has no room to encode 1 MiB as base64 twice.
func (s StoredSecret) Seal(password string) ([]byte, error) {
	var plaintext bytes.Buffer
	if err := gob.NewEncoder(&plaintext).Encode(s); err != nil {
		return nil, err
	}
	var nonce [nonceSize]byte
	_, _ = rand.Read(nonce[:]) // It never fails.
	return secretbox.Seal(nonce[:], plaintext.Bytes(), &nonce, sealingKey(password, nonce[:])), nil
}

// OpenSecret decrypts the result of Seal with the first password that fits.
func OpenSecret(sealed []byte, passwords []string) (*StoredSecret, error) {
	for i := 0; i < len(passwords) && len(sealed) > nonceSize; i++ {
		nonce := (*[nonceSize]byte)(sealed)
		if plaintext, ok := secretbox.Open(nil, sealed[nonceSize:], nonce, sealingKey(passwords[i], nonce[:])); ok {
			s := &StoredSecret{}
			return s, gob.NewDecoder(bytes.NewReader(plaintext)).Decode(s)
		}
	}
	return nil, errors.New("no password opens the Secret in the backup")
}

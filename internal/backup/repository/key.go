package repository

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/crypto/poly1305" //nolint:staticcheck // Restic's format requires Poly1305-AES, which no other package offers.
	"golang.org/x/crypto/scrypt"
	"k8s.io/utils/lru"

	"socialweb.computer/infra-apiserver/internal/backup/format"
)

// Values of Options.KeyCost.
const (
	// DefaultKeyCost requires 32 MiB of memory.
	DefaultKeyCost = 1 << 15
	// CheapKeyCost does not protect a weak password. Use it only in tests.
	CheapKeyCost = 1 << 4
)

// sealOverhead is the size of the nonce and the authentication code.
const sealOverhead = aes.BlockSize + poly1305.TagSize

// key encrypts with AES-256 in counter mode, and authenticates with Poly1305-AES.
type key struct {
	encrypt, mac cipher.Block
	r            []byte
	// naming derives the names of the files in secretsDir.
	naming []byte
}

// storedKey is the plaintext of the master key.
type storedKey struct {
	MAC struct {
		K []byte `json:"k"`
		R []byte `json:"r"`
	} `json:"mac"`
	Encrypt []byte `json:"encrypt"`
}

// splitKey divides 64 bytes into the three parts of a key.
func splitKey(material []byte) (s storedKey) {
	s.Encrypt, s.MAC.K, s.MAC.R = material[:32], material[32:48], material[48:]
	return s
}

func (s storedKey) key() (*key, error) {
	if len(s.Encrypt) != 32 || len(s.MAC.K) != 16 || len(s.MAC.R) != 16 {
		return nil, errors.New("the key has the wrong length")
	}
	encrypt, err1 := aes.NewCipher(s.Encrypt)
	mac, err2 := aes.NewCipher(s.MAC.K)
	naming, err3 := hkdf.Key(sha256.New, s.Encrypt, nil, "names of Secrets", sha256.Size)
	return &key{encrypt: encrypt, mac: mac, r: s.MAC.R, naming: naming}, errors.Join(err1, err2, err3)
}

func (k *key) oneTimeKey(nonce []byte) *[32]byte {
	var out [32]byte
	copy(out[:16], k.r)
	k.mac.Encrypt(out[16:], nonce)
	return &out
}

// seal appends a random nonce, the ciphertext and the authentication code to dst.
func (k *key) seal(dst, plaintext []byte) []byte {
	start := len(dst)
	dst = slices.Grow(dst, len(plaintext)+sealOverhead)[:start+aes.BlockSize+len(plaintext)]
	nonce, ciphertext := dst[start:start+aes.BlockSize], dst[start+aes.BlockSize:]
	_, _ = rand.Read(nonce)
	cipher.NewCTR(k.encrypt, nonce).XORKeyStream(ciphertext, plaintext)
	var tag [poly1305.TagSize]byte
	poly1305.Sum(&tag, ciphertext, k.oneTimeKey(nonce))
	return append(dst, tag[:]...)
}

func (k *key) open(sealed []byte) ([]byte, error) {
	if len(sealed) < sealOverhead {
		return nil, errAuthentication
	}
	end := len(sealed) - poly1305.TagSize
	nonce, ciphertext := sealed[:aes.BlockSize], sealed[aes.BlockSize:end]
	if !poly1305.Verify((*[poly1305.TagSize]byte)(sealed[end:]), ciphertext, k.oneTimeKey(nonce)) {
		return nil, errAuthentication
	}
	plaintext := make([]byte, len(ciphertext))
	cipher.NewCTR(k.encrypt, nonce).XORKeyStream(plaintext, ciphertext)
	return plaintext, nil
}

// keyFile contains the master key, encrypted with a password.
type keyFile struct {
	Created  time.Time `json:"created"`
	Username string    `json:"username"`
	Hostname string    `json:"hostname"`
	KDF      string    `json:"kdf"`
	N        int       `json:"N"`
	R        int       `json:"r"`
	P        int       `json:"p"`
	Salt     []byte    `json:"salt"`
	Data     []byte    `json:"data"`
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b)
	return b
}

// newKeyFile returns a new master key and its file.
func newKeyFile(password string, cost int, now time.Time) (*key, []byte, error) {
	file := keyFile{Created: now.UTC(), Username: author, Hostname: author, KDF: "scrypt", N: cost, R: 8, P: 1, Salt: random(64)}
	wrapper, err := file.derive(password)
	if err != nil {
		return nil, nil, err
	}
	stored := splitKey(random(64))
	plaintext, err := json.Marshal(stored)
	if err != nil {
		return nil, nil, err
	}
	file.Data = wrapper.seal(nil, plaintext)
	data, err := json.Marshal(file)
	if err != nil {
		return nil, nil, err
	}
	master, err := stored.key()
	return master, data, err
}

// parseKeyFile bounds the cost of the key derivation, because nothing authenticates a key file. Restic uses at most 60 MiB.
func parseKeyFile(data []byte) (keyFile, error) {
	var f keyFile
	if err := json.Unmarshal(data, &f); err != nil {
		return f, err
	}
	if f.KDF != "scrypt" || f.N < 2 || f.N > 1<<20 || f.R < 1 || f.R > 32 || f.P < 1 || f.P > 64 || f.N*f.R > 1<<20 || f.N*f.R*f.P > 1<<24 {
		return f, errors.New("the key derivation is unsupported or too expensive")
	}
	return f, nil
}

var (
	// derivedKeys makes it cheap to open a repository again.
	derivedKeys = lru.New(1024)
	// derivations limits the memory of concurrent derivations.
	derivations = make(chan struct{}, 1)
)

func (f keyFile) derive(password string) (*key, error) {
	id := format.Hash(fmt.Appendf(nil, "%d %d %d %x %s", f.N, f.R, f.P, f.Salt, password))
	cached, _ := derivedKeys.Get(id)
	material, ok := cached.([]byte)
	if !ok {
		var err error
		derivations <- struct{}{}
		material, err = scrypt.Key([]byte(password), f.Salt, f.N, f.R, f.P, 64)
		<-derivations
		if err != nil {
			return nil, err
		}
		derivedKeys.Add(id, material)
	}
	return splitKey(material).key()
}

// unlock returns the master key, or errAuthentication if the password is wrong.
func (f keyFile) unlock(password string) (*key, error) {
	wrapper, err := f.derive(password)
	if err != nil {
		return nil, err
	}
	plaintext, err := wrapper.open(f.Data)
	if err != nil {
		return nil, err
	}
	var stored storedKey
	if json.Unmarshal(plaintext, &stored) != nil {
		return nil, errors.New("the master key is malformed")
	}
	return stored.key()
}

// Package secretfiles serves core v1 Secrets from the files DIR/NAME/KEY, for a server without a cluster.
//
// You can also edit the files directly. They ignore namespaces, so a name exists in only one namespace.
package secretfiles

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/warning"

	"socialweb.computer/infra-apiserver/internal/controller/backup"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// No Secret's name starts with a dot.
const (
	// objectsDir has each Secret that the API has written, with its keys but without their values.
	objectsDir = ".objects"
	// keptDir has the backup passwords that were deleted or overwritten.
	keptDir = ".kept"
)

// Store contains the Secrets in a directory.
type Store struct {
	Dir string
	// mu keeps a reader from seeing a part of a write.
	mu sync.Mutex
}

// Secret implements requester.Secrets.
func (s *Store) Secret(_ context.Context, _ string, ref v1alpha1.SecretReference) (map[string][]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.data(ref.Name)
}

var _ backup.SecretObjects = (*Store)(nil)

// SecretObject implements backup.SecretObjects.
func (s *Store) SecretObject(_ context.Context, _ string, ref v1alpha1.SecretReference) (*corev1.Secret, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.read("", ref.Name)
}

// Replace changes the data of an existing Secret.
func (s *Store) Replace(ctx context.Context, name string, data map[string][]byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	secret, err := s.read("", name)
	if err != nil {
		return err
	}
	old := secret.Data
	secret.Data = data
	return s.write(ctx, secret, old)
}

// data reads the files of a Secret.
func (s *Store) data(name string) (map[string][]byte, error) {
	return requester.DirectorySecrets(s.Dir).Read(name, func(key string) bool {
		var written corev1.Secret
		text, err := os.ReadFile(filepath.Join(s.Dir, objectsDir, name))
		if err != nil || json.Unmarshal(text, &written) != nil {
			return false
		}
		_, found := written.Data[key]
		return found
	})
}

// read returns a Secret of a namespace, or of any namespace if that is empty.
func (s *Store) read(namespace, name string) (*corev1.Secret, error) {
	data, err := s.data(name)
	if errors.Is(err, requester.ErrNoSecret) {
		return nil, apierrors.NewNotFound(resource, name)
	}
	if err != nil {
		return nil, err
	}
	object, modified := filepath.Join(s.Dir, objectsDir, name), time.Time{}
	files := []string{object, filepath.Join(s.Dir, name)}
	for key := range data {
		files = append(files, filepath.Join(s.Dir, name, key))
	}
	for _, file := range files {
		if info, err := os.Stat(file); err == nil && info.ModTime().After(modified) {
			modified = info.ModTime()
		}
	}
	secret := &corev1.Secret{Type: corev1.SecretTypeOpaque, ObjectMeta: metav1.ObjectMeta{
		Namespace: metav1.NamespaceDefault, UID: types.UID("file-" + name), CreationTimestamp: metav1.NewTime(modified),
	}}
	text, err := os.ReadFile(object)
	if err == nil {
		err = json.Unmarshal(text, secret)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", object, err)
	}
	if namespace != "" && namespace != secret.Namespace {
		return nil, apierrors.NewNotFound(resource, name)
	}
	secret.Name, secret.Data, secret.ResourceVersion = name, data, strconv.FormatInt(modified.UnixMicro(), 10)
	return secret, nil
}

// write stores a Secret, whose earlier data is old.
func (s *Store) write(ctx context.Context, secret *corev1.Secret, old map[string][]byte) error {
	if err := s.keepPassword(ctx, secret.Name, old, secret.Data); err != nil {
		return err
	}
	object := *secret
	object.Data, object.ResourceVersion = map[string][]byte{}, ""
	for key := range secret.Data {
		object.Data[key] = nil
	}
	text, err := json.Marshal(object)
	if err != nil {
		return err
	}
	dir := filepath.Join(s.Dir, secret.Name)
	if err := writeFiles(dir, secret.Data); err != nil {
		return err
	}
	for key := range old {
		if _, ok := secret.Data[key]; !ok {
			err = errors.Join(err, os.Remove(filepath.Join(dir, key)))
		}
	}
	now := time.Now() // The kernel's own time of a write is too coarse for a resourceVersion.
	return errors.Join(err, writeFiles(filepath.Join(s.Dir, objectsDir), map[string][]byte{secret.Name: text}), os.Chtimes(dir, now, now))
}

func (s *Store) remove(ctx context.Context, secret *corev1.Secret) error {
	if err := s.keepPassword(ctx, secret.Name, secret.Data, nil); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(filepath.Join(s.Dir, secret.Name)), os.RemoveAll(filepath.Join(s.Dir, objectsDir, secret.Name)))
}

// keepPassword copies a Secret whose password is about to be lost, if it could describe a backup storage. It does
// not look for a reference, because backups outlive their Infra.
func (s *Store) keepPassword(ctx context.Context, name string, old, next map[string][]byte) error {
	if password := backup.PasswordIn(old); password == nil || bytes.Equal(password, backup.PasswordIn(next)) {
		return nil
	}
	dir := filepath.Join(s.Dir, keptDir, name, time.Now().UTC().Format("20060102T150405.000000Z"))
	if err := writeFiles(dir, old); err != nil {
		return fmt.Errorf("failed to keep the previous password, so nothing was changed: %w", err)
	}
	warning.AddWarning(ctx, "", fmt.Sprintf("backups may still require the previous password of Secret %s, so it is kept in %s", name, dir))
	return nil
}

func writeFiles(dir string, files map[string][]byte) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		path, err := atomicfile.Target(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, files[name]) {
			continue // The file may belong to another program, such as one that renews certificates.
		}
		if err := atomicfile.Write(path, files[name], 0o600); err != nil {
			return err
		}
	}
	return atomicfile.Sync(filepath.Dir(dir))
}

//go:build linux

package agent

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// secretName matches the keys that Kubernetes allows in a Secret, which are valid file names.
var secretName = regexp.MustCompile(`^\.?[A-Za-z0-9_-][A-Za-z0-9._-]*$`)

const maxSecretName = 253

func validateSecrets(secrets map[string][]byte) error {
	for name := range secrets {
		if len(name) > maxSecretName || !secretName.MatchString(name) {
			return fmt.Errorf("secret name %q is not a valid file name", name)
		}
	}
	return nil
}

// writeSecrets gives guest.SecretsDir one file per secret. It keeps the directory, which containers may have
// mounted. It writes all changed files, calls beforeChange, and only then renames them, so that a reader
// rarely sees a mixture. If nothing changes, it does not call the function.
func writeSecrets(secrets map[string][]byte, access secretAccess, beforeChange func()) error {
	entries, err := os.ReadDir(guest.SecretsDir)
	if errors.Is(err, fs.ErrNotExist) && len(secrets) > 0 {
		err = makeSecretsDir(access)
	}
	if err != nil && len(secrets) > 0 {
		return err
	}
	obsolete := slices.DeleteFunc(entries, func(e fs.DirEntry) bool { _, wanted := secrets[e.Name()]; return wanted })
	staged := map[string]string{}
	defer func() {
		for _, temporary := range staged {
			_ = os.Remove(temporary) // It remains only after an error.
		}
	}()
	for name, value := range secrets {
		path := filepath.Join(guest.SecretsDir, name)
		if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, value) {
			continue
		}
		staged[path] = filepath.Join(guest.SecretsDir, ".."+rand.Text()) // No key starts with two dots.
		if err := os.WriteFile(staged[path], value, 0o400); err != nil {
			return err
		}
		if err := access.apply(name, staged[path]); err != nil {
			return err
		}
	}
	if len(staged)+len(obsolete) > 0 {
		beforeChange()
	}
	var errs []error
	for path, temporary := range staged {
		errs = append(errs, os.Rename(temporary, path))
	}
	for _, e := range obsolete {
		errs = append(errs, os.RemoveAll(filepath.Join(guest.SecretsDir, e.Name())))
	}
	return errors.Join(errs...)
}

func makeSecretsDir(access secretAccess) error {
	if err := os.MkdirAll(guest.SecretsDir, 0o700); err != nil {
		return err
	}
	return errors.Join(access.apply(".", guest.SecretsDir), access.apply("..", filepath.Dir(guest.SecretsDir)))
}

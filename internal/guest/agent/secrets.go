package agent

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// secretName matches the keys of a Secret that are valid file names.
var secretName = regexp.MustCompile(`^[A-Za-z0-9_-][A-Za-z0-9._-]*$`)

const maxSecretName = 253

func validateSecrets(secrets map[string][]byte) error {
	for name := range secrets {
		if len(name) > maxSecretName || !secretName.MatchString(name) {
			return fmt.Errorf("secret name %q is not a valid file name", name)
		}
	}
	return nil
}

// writeSecrets gives guest.SecretsDir one file per secret, which only root can read. It replaces each
// changed file atomically, and keeps the directory, which containers may have mounted.
func writeSecrets(secrets map[string][]byte) error {
	for name, value := range secrets {
		path := filepath.Join(guest.SecretsDir, name)
		if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, value) {
			continue
		}
		if err := os.MkdirAll(guest.SecretsDir, 0o700); err != nil {
			return err
		}
		if err := atomicfile.WriteUnsynced(path, value, 0o400); err != nil {
			return err
		}
	}
	entries, _ := os.ReadDir(guest.SecretsDir) // most guests have no Secrets
	for _, e := range entries {
		if _, ok := secrets[e.Name()]; !ok {
			if err := os.RemoveAll(filepath.Join(guest.SecretsDir, e.Name())); err != nil {
				return err
			}
		}
	}
	return nil
}

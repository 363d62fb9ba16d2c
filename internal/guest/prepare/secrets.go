//go:build linux

package prepare

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

const (
	// secretsFile has the Secret as JSON, and secretsDir has one file for each key while the script runs.
	secretsFile = guest.RunDir + "/prepare-secrets.json"
	secretsDir  = guest.RunDir + "/prepare-secrets"
)

// StoreSecrets keeps a Secret for the script's next run, until the script finishes or the guest restarts.
func StoreSecrets(secrets map[string][]byte) error {
	r, err := readRecord()
	if err != nil || r.State != guest.Preparing {
		return err
	}
	return atomicfile.WriteJSON(secretsFile, secrets, 0o600)
}

// exposeSecrets writes the stored Secret to secretsDir, and returns it. It returns nil if there is none.
func exposeSecrets() (secrets map[string][]byte, _ error) {
	data, err := os.ReadFile(secretsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(data, &secrets); err != nil {
		return nil, err
	}
	if err := os.RemoveAll(secretsDir); err != nil {
		return nil, err
	}
	if err := os.Mkdir(secretsDir, 0o700); err != nil {
		return nil, err
	}
	for name, value := range secrets {
		if err := os.WriteFile(filepath.Join(secretsDir, filepath.Base(name)), value, 0o400); err != nil {
			return nil, err
		}
	}
	return secrets, nil
}

func removeSecrets() error { return errors.Join(os.RemoveAll(secretsDir), os.RemoveAll(secretsFile)) }

//go:build linux

package agent

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/setup"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// An instance is a configuration and its result. Each instance has its own subdirectory of the
// state directory. The file "current" names the latest instance. That file is written last, so
// writing it commits the configuration.
type instance struct {
	dir           string
	configuration guest.Configuration
	record
}

// record is the mutable part of an instance.
type record struct {
	Status  guest.Status  `json:"status"`
	Journal setup.Journal `json:"journal"`
	// Fetched is true once the requester has acknowledged the result and the log.
	Fetched bool `json:"fetched,omitempty"`
	// Version identifies the behavior of the agent that configured the guest. Newer agents keep
	// that behavior.
	Version int `json:"version,omitempty"`
	// CloudInit is true if the image's cloud-init applies the user data.
	CloudInit bool `json:"cloudInit,omitempty"`
	// Start is the result of startID when the agent last used the instance. It identifies one start
	// of the guest.
	Start string `json:"start,omitempty"`
	// SecretAccess has the owners and modes of the Secrets' files.
	SecretAccess secretAccess `json:"secretAccess,omitempty"`
	// SecretHook is the state of the hook that follows a change of the Secrets.
	SecretHook guest.HookState `json:"secretHook,omitempty"`
}

// The versions of a record.
const (
	// firstRelease marks an instance that the first version of the agent configured. Such an
	// instance runs bootcmd only once, and uses neither cloud-init nor OpenSSH.
	firstRelease = iota
	currentVersion
)

const (
	currentFile       = "current"
	configurationFile = "configuration.json"
	userDataFile      = "user-data" // a separate file, because JSON cannot hold binary data
	recordFile        = "record.json"
)

func instanceDir(state, id string) string {
	name := sha256.Sum256([]byte(id)) // an ID can contain any characters
	return filepath.Join(state, "instances", hex.EncodeToString(name[:8]))
}

// currentInstance loads the latest instance. It returns nil if the guest has never been configured.
func currentInstance(state string) (*instance, error) {
	id, err := os.ReadFile(filepath.Join(state, currentFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return loadInstance(instanceDir(state, string(id)))
}

func loadInstance(dir string) (*instance, error) {
	i := &instance{dir: dir}
	data, err := os.ReadFile(filepath.Join(dir, configurationFile))
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(data, &i.configuration); err != nil {
		return nil, fmt.Errorf("%s: %w", configurationFile, err)
	}
	data, err = os.ReadFile(filepath.Join(dir, userDataFile))
	if err != nil {
		return nil, err
	}
	i.configuration.UserData = string(data)
	data, err = os.ReadFile(filepath.Join(dir, recordFile))
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(data, &i.record); err != nil {
		return nil, fmt.Errorf("%s: %w", recordFile, err)
	}
	return i, nil
}

// newInstance stores a configuration, and makes it the current one.
func newInstance(state string, c guest.Configuration, r record) (*instance, error) {
	i := &instance{dir: instanceDir(state, c.InstanceID), configuration: c, record: r}
	if err := os.MkdirAll(i.dir, 0o700); err != nil {
		return nil, err
	}
	err := errors.Join(
		i.saveConfiguration(),
		atomicfile.Write(filepath.Join(i.dir, userDataFile), []byte(i.configuration.UserData), 0o600),
		i.save(),
	)
	if err == nil {
		err = atomicfile.Write(filepath.Join(state, currentFile), []byte(c.InstanceID), 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("failed to store the configuration: %w", err)
	}
	return i, nil
}

func (i *instance) saveConfiguration() error {
	c := i.configuration
	c.UserData = ""
	return atomicfile.WriteJSON(filepath.Join(i.dir, configurationFile), c, 0o600)
}

// save writes the instance's record to the disk.
func (i *instance) save() error {
	return atomicfile.WriteJSON(filepath.Join(i.dir, recordFile), i.record, 0o600)
}

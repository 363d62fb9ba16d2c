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

// An instance is a configuration and what became of it, in a directory of its own below
// the state. The file "current" names the last one. It is written after the instance's own
// files, and so is what makes a configuration count.
type instance struct {
	dir           string
	configuration guest.Configuration
	record
}

// record is what of an instance changes.
type record struct {
	Status  guest.Status  `json:"status"`
	Journal setup.Journal `json:"journal"`
	// Fetched: the requester has the result and the log.
	Fetched bool `json:"fetched,omitempty"`
	// Version selects the behavior that the agent had when the guest was configured.
	Version int `json:"version,omitempty"`
	// CloudInit is true if the image's cloud-init applies the user data.
	CloudInit bool `json:"cloudInit,omitempty"`
	// Start is the startID at which the agent last saw the instance.
	Start string `json:"start,omitempty"`
}

// The versions of a record.
const (
	// firstRelease runs bootcmd only once, and uses neither cloud-init nor OpenSSH.
	firstRelease = iota
	currentVersion
)

const (
	currentFile       = "current"
	configurationFile = "configuration.json"
	userDataFile      = "user-data" // it may be binary, which JSON can't hold
	recordFile        = "record.json"
)

func instanceDir(state, id string) string {
	name := sha256.Sum256([]byte(id)) // an id may hold anything
	return filepath.Join(state, "instances", hex.EncodeToString(name[:8]))
}

// currentInstance is nil where there was none.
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
	c.UserData = ""
	data, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(
		atomicfile.Write(filepath.Join(i.dir, configurationFile), data, 0o600),
		atomicfile.Write(filepath.Join(i.dir, userDataFile), []byte(i.configuration.UserData), 0o600),
		i.save(),
		atomicfile.Write(filepath.Join(state, currentFile), []byte(c.InstanceID), 0o600),
	); err != nil {
		return nil, fmt.Errorf("failed to store the configuration: %w", err)
	}
	return i, nil
}

// save stores what has changed.
func (i *instance) save() error {
	data, err := json.Marshal(i.record)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(i.dir, recordFile), data, 0o600)
}

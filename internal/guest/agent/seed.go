//go:build linux

package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.yaml.in/yaml/v3"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// Seed contains the settings that the provider gives a guest before it starts, in cloud-init's
// NoCloud format.
type Seed struct {
	InstanceID string     `yaml:"instance-id"`
	Hostname   string     `yaml:"local-hostname"`
	PublicKeys publicKeys `yaml:"public-keys"`
	// Boot changes whenever the provider is instructed to start or restart the guest.
	Boot int64 `yaml:"infra-boot"`
	// Pooled is true if the guest was booted in advance, and waits for the host to hand it over to
	// a tenant.
	Pooled   bool `yaml:"infra-pooled"`
	dir      string
	userData []byte // nil if the seed has no user data
	hostKey  []byte // the private key; if nil, the guest generates one
}

// ReadSeed reads the seed files in a directory. All of the files are optional.
func ReadSeed(dir string) (*Seed, error) {
	s := &Seed{dir: dir}
	data, err := os.ReadFile(filepath.Join(dir, "meta-data"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("seed: %w", err)
	}
	if err := yaml.Unmarshal(data, s); err != nil {
		return nil, fmt.Errorf("seed: meta-data: %w", err)
	}
	for name, to := range map[string]*[]byte{"user-data": &s.userData, guest.HostKeyFile: &s.hostKey} {
		*to, err = os.ReadFile(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("seed: %w", err)
		}
	}
	return s, nil
}

// publicKeys accepts the YAML forms that clouds use for keys: a multiline string, a list of
// strings, or a map from key names to either form.
type publicKeys []string

// UnmarshalYAML implements yaml.Unmarshaler.
func (k *publicKeys) UnmarshalYAML(node *yaml.Node) error {
	switch node.Kind {
	case yaml.ScalarNode:
		if node.Tag != "!!null" {
			*k = append(*k, node.Value)
		}
	case yaml.SequenceNode:
		for _, item := range node.Content {
			if err := k.UnmarshalYAML(item); err != nil {
				return err
			}
		}
	case yaml.MappingNode:
		for i := 1; i < len(node.Content); i += 2 {
			if err := k.UnmarshalYAML(node.Content[i]); err != nil {
				return err
			}
		}
	case yaml.AliasNode:
		return k.UnmarshalYAML(node.Alias)
	default:
	}
	return nil
}

// Package project has what the plugin, the controller and the runner must agree on about a Compose project: its
// paths in a guest, the keys of its Secret, and the protocol of an update.
package project

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	// Program is the command of a project in its guest.
	Program = "/usr/local/sbin/infra-compose"
	// Runner is where the controller installs its own infra-guest. No backup contains it.
	Runner = "/var/lib/infra-guest/runner/infra-guest"
	// Root contains the project's files and its revisions.
	Root = "/srv/compose"
	// Volumes contains Docker's volumes.
	Volumes = "/var/lib/docker/volumes"
	// SavedImages contains the images that are part of the data.
	SavedImages = Root + "/.state/runner/images"
	// Unit is the systemd service that runs the project.
	Unit = "infra-compose.service"
)

const (
	// MaxGracePeriod is how long a planned end waits for all services together.
	MaxGracePeriod = 2 * time.Minute
	// StopTimeout limits the stop of Unit. It leaves time for services with Docker's default grace period.
	StopTimeout = MaxGracePeriod + 30*time.Second
)

// These are the keys of a project's Secret that the runner reads.
const (
	KeyArchive  = "project.tar.gz"
	KeyRegistry = "registry.json"
)

// Digest returns a SHA-256 hash in hexadecimal.
func Digest(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// Secret is the part of a project's Secret that the runner reads. [compose.Bundle] describes the archive.
type Secret struct {
	Archive     []byte `json:"archive"`
	Credentials []byte `json:"credentials,omitempty"`
}

// SecretOf selects the keys of a Secret's data.
func SecretOf(data map[string][]byte) Secret { return Secret{data[KeyArchive], data[KeyRegistry]} }

// SecretID identifies the contents of a Secret by their digests.
type SecretID struct {
	Revision    string `json:"revision"`
	Credentials string `json:"credentials"`
}

// ID returns the identity of the Secret.
func (s Secret) ID() SecretID { return SecretID{Digest(s.Archive), Digest(s.Credentials)} }

// Credentials is the part of Docker's config.json that logs in to registries.
type Credentials struct {
	Auths map[string]Login `json:"auths,omitempty"`
}

// Login is the credential for one registry. Auth is USERNAME:PASSWORD in base64.
type Login struct {
	Auth          string `json:"auth,omitempty"`
	Username      string `json:"username,omitempty"`
	Password      string `json:"password,omitempty"`
	IdentityToken string `json:"identitytoken,omitempty"`
}

// RegistryOf returns the registry to which a key of config.json belongs, such as docker.io. It returns "" for the
// keys under which Docker stores the tokens of an account.
func RegistryOf(key string) string {
	host, path, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(key, "https://"), "http://"), "/")
	if strings.HasSuffix(path, "-token") {
		return ""
	}
	if host == "index.docker.io" {
		return "docker.io"
	}
	return host
}

// For returns the login for a registry and its key. The key is "" if there is no login.
func (c Credentials) For(registry string) (key string, _ Login) {
	for _, key := range slices.Sorted(maps.Keys(c.Auths)) {
		if RegistryOf(key) == registry && c.Auths[key] != (Login{}) {
			return key, c.Auths[key]
		}
	}
	return "", Login{}
}

// AnonymousVolume names the volume of a service's path, so that a new container finds it.
func AnonymousVolume(service, target string) string {
	return "anonymous_" + service + "_" + Digest([]byte(target))[:12]
}

// Within reports whether a path is a directory or is below it.
func Within(path, dir string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
}

// StopOrder groups services so that each one stops after those that depend on it. The argument has the
// dependencies of each service.
func StopOrder(dependencies map[string][]string) (groups [][]string) {
	for left := slices.Sorted(maps.Keys(dependencies)); len(left) > 0; {
		var free, needed []string
		for _, name := range left {
			if slices.ContainsFunc(left, func(other string) bool { return slices.Contains(dependencies[other], name) }) {
				needed = append(needed, name)
			} else {
				free = append(free, name)
			}
		}
		if len(free) == 0 { // Compose refuses such a cycle.
			return append(groups, needed)
		}
		groups, left = append(groups, free), needed
	}
	return groups
}

//go:build linux

package cloudinit

import (
	"bytes"
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"socialweb.computer/infra-apiserver/internal/guest/account"
)

// SudoRules is the file in which cloud-init keeps the sudo rules of the users that it creates.
const SudoRules = "/etc/sudoers.d/90-cloud-init-users"

var rulesFor = regexp.MustCompile(`(?m)^# User rules for (\S+)$`)

// DefaultUser returns the name of the image's default user, or "" if its configuration names none.
func DefaultUser() string {
	files, _ := filepath.Glob("/etc/cloud/cloud.cfg.d/*.cfg") // the pattern is valid
	name := ""
	for _, path := range append([]string{"/etc/cloud/cloud.cfg"}, files...) { // a later file wins
		var config struct {
			System struct {
				User struct{ Name string } `yaml:"default_user"`
			} `yaml:"system_info"`
		}
		if data, err := os.ReadFile(path); err == nil && yaml.Unmarshal(data, &config) == nil {
			name = cmp.Or(config.System.User.Name, name)
		}
	}
	if strings.Contains(name, "/") { // the name becomes part of a path
		return ""
	}
	return name
}

// UnusedDefaultUser returns the name of the user that cloud-init created at the first boot, before
// the user data arrived. The result is "" if someone has used the account, or if cloud-init has
// already applied user data.
//
// On other clouds, the user data decides whether this user exists, and configures the user. To
// behave in the same way, the agent removes an unused default user.
func UnusedDefaultUser() string {
	if earlier, _ := filepath.Glob(filepath.Join(cloudDir, "instances", idPrefix+"*")); len(earlier) > 0 {
		return ""
	}
	rules, _ := os.ReadFile(SudoRules) // without the file, there is no match
	found := rulesFor.FindAllSubmatch(rules, 2)
	if len(found) != 1 {
		return ""
	}
	user, err := account.Lookup(string(found[0][1]))
	if err != nil || user.UID == 0 || !pristine(user) {
		return ""
	}
	return user.Name
}

// KeepDefaultUser makes UnusedDefaultUser return "". A restore calls it if the default user owns
// files, because cloud-init could recreate that user with another ID. The marker looks like an earlier
// instance, so that the agents of earlier releases honor it too.
func KeepDefaultUser() error {
	return os.MkdirAll(filepath.Join(cloudDir, "instances", idPrefix+"restored"), 0o700)
}

// pristine reports whether a home directory contains only authorized keys and copies of /etc/skel.
func pristine(user *account.Account) bool {
	return filepath.WalkDir(user.Home, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || path == user.AuthorizedKeys() {
			return err
		}
		name, err := filepath.Rel(user.Home, path)
		if err != nil {
			return err
		}
		original, err := os.ReadFile("/etc/skel/" + name) //nolint:gosec // it is only compared
		if err != nil {
			return err
		}
		if content, err := os.ReadFile(path); err != nil || !bytes.Equal(content, original) { //nolint:gosec // it is only compared
			return fs.ErrExist
		}
		return nil
	}) == nil
}

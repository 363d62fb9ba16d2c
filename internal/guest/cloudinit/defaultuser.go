package cloudinit

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"socialweb.computer/infra-apiserver/internal/guest/account"
)

// SudoRules is the file in which cloud-init keeps the sudo rules of the users that it creates.
const SudoRules = "/etc/sudoers.d/90-cloud-init-users"

var rulesFor = regexp.MustCompile(`(?m)^# User rules for (\S+)$`)

// UnusedDefaultUser returns the user that cloud-init created at the first boot, before the user data
// arrived. On other clouds, the user data decides whether this user exists and what its settings are.
// The result is empty if the account is in use or cloud-init has already applied user data.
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

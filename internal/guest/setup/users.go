//go:build linux

package setup

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest/account"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
)

func makeGroups(groups []userdata.Group) error {
	var errs []error
	for _, g := range groups {
		_, err := account.MakeGroup(g.Name, false)
		errs = append(errs, err)
		for _, member := range g.Members {
			errs = append(errs, account.Join(member, g.Name))
		}
	}
	return errors.Join(errs...)
}

// makeUsers creates the users that do not exist. As in cloud-init, an existing user receives only
// the keys and sudo rules.
func (s *Setup) makeUsers(users []userdata.User) error {
	var errs []error
	for i := range users {
		if err := s.makeUser(&users[i]); err != nil {
			errs = append(errs, fmt.Errorf("user %s: %w", users[i].Name, err))
		}
	}
	return errors.Join(errs...)
}

func newAccount(u *userdata.User) *account.New {
	hash := u.PasswordHash
	if !u.Unlocked {
		hash = "!" + hash
	}
	return &account.New{
		Name: u.Name, FullName: u.FullName, Home: u.Home, Shell: u.Shell, PrimaryGroup: u.PrimaryGroup, Groups: u.Groups, UID: u.UID,
		PasswordHash: hash, System: u.System, NoHome: u.NoHome, NoOwnGroup: u.NoOwnGroup,
	}
}

// completeRecreated applies a user's settings if a restore has created that user. The user keeps the
// ID that the restored files have.
func completeRecreated(u *userdata.User) error {
	a, err := account.Lookup(u.Name)
	if err != nil || a.FullName != account.Recreated {
		return nil //nolint:nilerr // the step that creates the users reports the error
	}
	settings := newAccount(u)
	settings.UID = &a.UID
	_, err = account.Make(settings)
	return err
}

// completeRecreatedUsers runs before cloud-init, which ignores most settings of an existing user.
func completeRecreatedUsers(users []userdata.User) error {
	var errs []error
	for i := range users {
		if err := completeRecreated(&users[i]); err != nil {
			errs = append(errs, fmt.Errorf("user %s: %w", users[i].Name, err))
		}
	}
	return errors.Join(errs...)
}

func (s *Setup) makeUser(u *userdata.User) error {
	if err := completeRecreated(u); err != nil {
		return err
	}
	a, err := account.Lookup(u.Name)
	if errors.Is(err, account.ErrUnknown) {
		a, err = account.Make(newAccount(u))
		if err == nil && a.UID == 0 {
			s.logf("user %s has root privileges: this guest has only one user ID", u.Name)
		}
	}
	if err != nil {
		return err
	}
	if len(u.Sudo) > 0 {
		var rules strings.Builder
		for _, rule := range u.Sudo {
			fmt.Fprintf(&rules, "%s %s\n", u.Name, rule)
		}
		if err := os.MkdirAll("/etc/sudoers.d", 0o750); err != nil {
			return err
		}
		if err := os.WriteFile("/etc/sudoers.d/90-"+strings.ReplaceAll(u.Name, ".", "_"), []byte(rules.String()), 0o440); err != nil { //nolint:gosec // the mode that sudo expects
			return err
		}
	}
	if len(u.AuthorizedKeys) == 0 {
		return nil
	}
	return account.Authorize(a, u.AuthorizedKeys)
}

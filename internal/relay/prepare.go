package relay

import (
	"bytes"
	_ "embed"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/crypto/ssh"
)

// preparation is the block that docs/hosting.md shows. It has that page's example user and ports.
//
//go:embed prepare.txt
var preparation string

// plainUser matches the user names that have no special meaning in a shell, a path or sshd_config.
var plainUser = regexp.MustCompile(`^[a-zA-Z_][a-zA-Z0-9_.-]{0,31}$`)

// UnpreparedError means that the relay refuses the key or does not publish ports.
type UnpreparedError struct {
	reason string
	// Script contains the shell commands that prepare the relay. It is empty if the user name is
	// not safe in a script.
	Script string
}

// Error implements error. The message does not contain the script.
func (e *UnpreparedError) Error() string { return e.reason }

// unprepared returns an UnpreparedError whose script has the user, the public key and the ports of c.
func (c *Config) unprepared(reason string) error {
	if !plainUser.MatchString(c.Server.User) {
		return &UnpreparedError{reason: reason}
	}
	return &UnpreparedError{reason: reason, Script: strings.NewReplacer(
		"user=tunnel", "user="+c.Server.User,
		"first=20000", "first="+strconv.Itoa(c.FirstPort),
		"last=29999", "last="+strconv.Itoa(c.LastPort),
		"THE LINE IN relay-key.pub", string(bytes.TrimSpace(ssh.MarshalAuthorizedKey(c.Key.PublicKey()))),
	).Replace(preparation)}
}

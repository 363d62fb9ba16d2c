// Package userdata parses cloud-init user data into a plan. It executes nothing, and reports
// unsupported input instead of guessing.
//
// It accepts byte-order marks, UTF-16, Windows line endings, gzip, base64 and MIME messages.
package userdata

import (
	"errors"
	"io/fs"
)

// ErrUnusable means that the user data is invalid. The wrapping error gives the reason and the
// remedy.
var ErrUnusable = errors.New("invalid user data")

// Plan describes the actions that user data requests. They are applied in the same order as in
// cloud-init.
type Plan struct {
	BootCommands []Command
	Files        []File
	// Hostname normally has no domain. FQDN may be empty.
	Hostname, FQDN string
	Timezone       string
	Groups         []Group
	Users          []User
	// AuthorizedKeys are authorized_keys lines for root.
	AuthorizedKeys []string
	Packages       Packages
	// Scripts run in the order of their names.
	Scripts      []Script
	FinalMessage string
	Power        *Power

	// CloudInit is nil unless the image's cloud-init has something to apply.
	CloudInit *CloudInit

	// Unsupported lists the keys and parts that are ignored.
	Unsupported []string
	// Invalid describes the parts and keys that cannot be used. The agent applies the rest of the
	// user data, but reports the result as failed.
	Invalid []string
	// QueriesCloudInit is true if the user data runs `cloud-init status`. The agent normally makes
	// that command report "running" until the user data has finished. If the agent did so for user
	// data that runs `cloud-init status --wait`, the user data would wait for itself forever.
	QueriesCloudInit bool
}

// Command is an item of bootcmd or runcmd. All items of one list run as a single shell script.
type Command struct {
	Line int // the line number in the cloud-config
	Text string
}

// Script is either a program that names its interpreter in its first line, or the list of commands
// from runcmd.
type Script struct {
	Name     string
	Content  []byte
	Commands []Command
}

// File is an item of write_files.
type File struct {
	Path        string
	Content     []byte
	Owner       string // user:group, where either part may be omitted
	Permissions fs.FileMode
	Append      bool
	Defer       bool // write the file after users are created and packages are installed
}

// Group is a group to create, with its members.
type Group struct {
	Name    string
	Members []string
}

// User is a user to create, or to update if it already exists.
type User struct {
	Name, FullName, Home, Shell string
	PrimaryGroup                string
	Groups, Sudo                []string
	UID                         *uint32
	PasswordHash                string
	AuthorizedKeys              []string
	System, NoHome, NoOwnGroup  bool
	// Unlocked is true if the password can be used.
	Unlocked bool
}

// Packages describes the package operations. Package names are passed to the guest's package
// manager unchanged.
type Packages struct {
	Update, Upgrade bool
	Install         []Package
}

// Package is a package to install. Version is optional.
type Package struct{ Name, Version string }

// Power describes the shutdown or reboot that follows the user data.
type Power struct {
	Reboot       bool
	DelayMinutes int
	Message      string
	// Condition is a command that must succeed for the shutdown to happen. If it is nil, the
	// shutdown is unconditional.
	Condition []string
}

// Package userdata parses cloud-init user data into a plan. It executes nothing, and reports
// unsupported input instead of guessing.
//
// It accepts byte-order marks, UTF-16, Windows line endings, gzip, base64 and MIME messages.
package userdata

import (
	"errors"
	"io/fs"
)

// ErrUnusable: the user data as a whole can't be used, and nothing of it is done. The words
// beside it say why, and what to do.
var ErrUnusable = errors.New("invalid user data")

// Plan is what user data asks for, in the order in which cloud-init does it.
type Plan struct {
	BootCommands []Command
	Files        []File
	// Hostname is without a domain; FQDN may be empty.
	Hostname, FQDN string
	Timezone       string
	Groups         []Group
	Users          []User
	// AuthorizedKeys are root's.
	AuthorizedKeys []string
	Packages       Packages
	// Scripts run in the order of their names.
	Scripts      []Script
	FinalMessage string
	Power        *Power

	// CloudInit is nil unless the image's cloud-init has something to apply.
	CloudInit *CloudInit

	// Unsupported names what is left out.
	Unsupported []string
	// Invalid describes the parts and keys that cannot be used. They fail the user data, but the rest is applied.
	// A guest without cloud-init rejects such user data instead.
	Invalid []string
	// QueriesCloudInit is true if the user data runs `cloud-init status`, and would wait for itself.
	QueriesCloudInit bool
}

// Command is an item of bootcmd or runcmd. All of one kind are lines of one shell script.
type Command struct {
	Line int // in the text that it came from
	Text string
}

// Script is a program with its interpreter in its first line, or the commands of runcmd.
type Script struct {
	Name     string
	Content  []byte
	Commands []Command
}

// File is one to write.
type File struct {
	Path        string
	Content     []byte
	Owner       string // user:group, either may be missing
	Permissions fs.FileMode
	Append      bool
	Defer       bool // until there are users and packages
}

// Group has its members as well.
type Group struct {
	Name    string
	Members []string
}

// User is one to make, or to change where it is there.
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

// Packages are those to install, each as the package manager wants it.
type Packages struct {
	Update, Upgrade bool
	Install         []Package
}

// Package may be of a certain version.
type Package struct{ Name, Version string }

// Power is how the guest ends after its user data.
type Power struct {
	Reboot       bool
	DelayMinutes int
	Message      string
	// Condition is a command that has to succeed for it; nil: none.
	Condition []string
}

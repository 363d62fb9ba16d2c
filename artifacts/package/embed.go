// Package packaging contains the files of the Debian package that the programs also use.
package packaging

import _ "embed"

// UserUnit is the systemd user unit for the installed package and the default configuration file.
//
//go:embed user.service
var UserUnit string

package remote

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// Address is a login to a server. The user's SSH configuration supplies User and Port if they are empty.
type Address struct{ User, Host, Port string }

// plainName matches a user or a host that neither ssh nor the shell of a ProxyCommand would interpret.
var plainName = regexp.MustCompile(`^[\w:][\w.:@+-]*$`)

// IsAddress reports whether the URL of a server selects SSH.
func IsAddress(server string) bool { return strings.HasPrefix(strings.ToLower(server), "ssh:") }

// ParseAddress parses ssh://[USER@]HOST[:PORT]. An error quotes no text that could contain a password.
func ParseAddress(server string) (Address, error) {
	const form = "use the form ssh://USER@HOST or ssh://USER@HOST:PORT"
	u, err := url.Parse(server)
	if err != nil || u.Scheme != "ssh" || u.Host == "" {
		return Address{}, errors.New(form)
	}
	if _, set := u.User.Password(); set {
		return Address{}, errors.New("the address must not contain a password: " + form)
	}
	a := Address{User: u.User.Username(), Host: u.Hostname(), Port: u.Port()}
	switch port, err := strconv.ParseUint(cmp.Or(a.Port, "22"), 10, 16); {
	case err != nil || port == 0:
		return Address{}, fmt.Errorf("the port %s is not between 1 and 65535", a.Port)
	case strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment != "":
		return Address{}, errors.New("the address must not have a path or a query: " + form)
	case !plainName.MatchString(a.Host) || a.User != "" && !plainName.MatchString(a.User):
		return Address{}, fmt.Errorf("%q has an invalid user or host: %s", server, form)
	}
	return a, nil
}

// arguments returns the arguments of ssh that select the server.
func (a Address) arguments() (args []string) {
	if a.Port != "" {
		args = []string{"-p", a.Port}
	}
	return append(args, strings.TrimPrefix(a.User+"@"+a.Host, "@"))
}

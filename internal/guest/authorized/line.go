// Package authorized evaluates authorized_keys lines to decide who can log in and with which
// permissions. A line with an unsupported option grants no access.
package authorized

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"
)

// ErrRefused: no line lets the key in.
var ErrRefused = errors.New("key is not authorized")

// ErrClock means that a certificate would be accepted if the guest's clock showed another time.
var ErrClock = errors.New("certificate is not valid at the guest's time")

// Line is one line: a key, or an authority whose certificates get in.
type Line struct {
	key        ssh.PublicKey
	authority  bool
	principals []string // of certificates; nil: the user's name
	expires    time.Time
	rights     Permissions
}

// Permissions are what who got in may do.
type Permissions struct {
	PTY, PortForwarding, AgentForwarding bool
	// Command is what runs whatever was asked for, if it isn't empty.
	Command string
}

// Parse reads the lines of a file. What it can't use is left out, and told.
func Parse(text string) (lines []Line, problems []error) {
	for number, text := range strings.Split(text, "\n") {
		text = strings.TrimSpace(text)
		if text == "" || text[0] == '#' {
			continue
		}
		line, err := parseLine(text)
		if err != nil {
			problems = append(problems, fmt.Errorf("authorized key %d: %w", number+1, err))
			continue
		}
		lines = append(lines, line)
	}
	return lines, problems
}

func parseLine(text string) (Line, error) {
	key, _, options, _, err := ssh.ParseAuthorizedKey([]byte(text))
	if err != nil {
		return Line{}, err
	}
	line := Line{key: key, rights: Permissions{PTY: true, PortForwarding: true, AgentForwarding: true}}
	for _, option := range options {
		if err := line.apply(option); err != nil {
			return Line{}, err
		}
	}
	if line.principals != nil && !line.authority {
		return Line{}, errors.New("the principals option requires cert-authority")
	}
	return line, nil
}

// apply honours one option. sshd(8) lists them all.
func (l *Line) apply(option string) error {
	name, value, _ := strings.Cut(option, "=")
	value = strings.ReplaceAll(strings.TrimSuffix(strings.TrimPrefix(value, `"`), `"`), `\"`, `"`)
	switch strings.ToLower(name) {
	case "cert-authority":
		l.authority = true
	case "principals":
		l.principals = strings.Split(value, ",")
	case "command":
		l.rights.Command = value
	case "restrict":
		l.rights.PTY, l.rights.PortForwarding, l.rights.AgentForwarding = false, false, false
	case "pty":
		l.rights.PTY = true
	case "no-pty":
		l.rights.PTY = false
	case "port-forwarding":
		l.rights.PortForwarding = true
	case "no-port-forwarding":
		l.rights.PortForwarding = false
	case "expiry-time":
		return l.expire(value)
	case "agent-forwarding":
		l.rights.AgentForwarding = true
	case "no-agent-forwarding":
		l.rights.AgentForwarding = false
	case "no-x11-forwarding", "no-user-rc", "x11-forwarding", "user-rc":
		// There is none of these for anybody.
	default:
		return fmt.Errorf("option %s is not supported", name)
	}
	return nil
}

// expire reads YYYYMMDD[HHMM[SS]], in local time or, with a Z, in UTC.
func (l *Line) expire(value string) error {
	digits, utc := strings.CutSuffix(strings.ToUpper(value), "Z")
	zone := time.Local
	if utc {
		zone = time.UTC
	}
	for _, layout := range []string{"20060102", "200601021504", "20060102150405"} {
		if at, err := time.ParseInLocation(layout, digits, zone); err == nil && len(layout) == len(digits) {
			l.expires = at
			return nil
		}
	}
	return fmt.Errorf("expiry-time %q must be YYYYMMDD, optionally followed by HHMM or HHMMSS", value)
}

// Check finds the first line that lets in key as user.
func Check(lines []Line, user string, key ssh.PublicKey, now time.Time) (*Permissions, error) {
	certificate, _ := key.(*ssh.Certificate)
	refused := ErrRefused
	for _, line := range lines {
		if !line.expires.IsZero() && !now.Before(line.expires) {
			continue
		}
		if certificate == nil {
			if !line.authority && bytes.Equal(line.key.Marshal(), key.Marshal()) {
				return &line.rights, nil
			}
			continue
		}
		if !line.authority || !bytes.Equal(line.key.Marshal(), certificate.SignatureKey.Marshal()) {
			continue
		}
		rights, err := line.certified(user, certificate, now)
		if err == nil {
			return rights, nil
		}
		refused = fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return nil, refused
}

// forceCommand is the critical option of a certificate that is like the option command.
const forceCommand = "force-command"

// certified is what a certificate of the line's authority lets its holder do.
func (l *Line) certified(user string, c *ssh.Certificate, now time.Time) (*Permissions, error) {
	principals := l.principals
	if principals == nil {
		principals = []string{user}
	}
	at := slices.IndexFunc(principals, func(p string) bool { return slices.Contains(c.ValidPrincipals, p) })
	if c.CertType != ssh.UserCert || at < 0 {
		return nil, errors.New("not a user certificate for an allowed principal")
	}
	checker := ssh.CertChecker{SupportedCriticalOptions: []string{forceCommand}, Clock: func() time.Time { return now }}
	if err := checker.CheckCert(principals[at], c); err != nil {
		checker.Clock = func() time.Time { return time.Unix(int64(c.ValidAfter), 0) }
		if checker.CheckCert(principals[at], c) == nil {
			return nil, ErrClock
		}
		return nil, err
	}
	rights := l.rights
	_, pty := c.Extensions["permit-pty"]
	_, forwarding := c.Extensions["permit-port-forwarding"]
	rights.PTY, rights.PortForwarding = rights.PTY && pty, rights.PortForwarding && forwarding
	_, agent := c.Extensions["permit-agent-forwarding"]
	rights.AgentForwarding = rights.AgentForwarding && agent
	if command := c.CriticalOptions[forceCommand]; command != "" {
		if rights.Command != "" && rights.Command != command {
			return nil, errors.New("the certificate and the authorized key force different commands")
		}
		rights.Command = command
	}
	return &rights, nil
}

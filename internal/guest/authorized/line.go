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

// ErrRefused means that no line authorizes the key.
var ErrRefused = errors.New("key is not authorized")

// ErrClock means that a certificate would be accepted if the guest's clock showed another time.
var ErrClock = errors.New("certificate is not valid at the guest's time")

// Line is a parsed authorized_keys line. It authorizes either a key or the certificates of a
// certificate authority.
type Line struct {
	key        ssh.PublicKey
	authority  bool
	principals []string // the principals allowed in certificates; if nil, the user's name
	expires    time.Time
	rights     Permissions
}

// Permissions lists what an authenticated client may do.
type Permissions struct {
	PTY, PortForwarding, AgentForwarding bool
	// Command, if it is not empty, runs instead of the command that the client requested.
	Command string
}

// Parse parses an authorized_keys file. It skips invalid or unsupported lines, and returns an error
// for each of them.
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

// apply applies one option to the line. The options are described in sshd(8).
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
		// The agent supports neither X11 forwarding nor ~/.ssh/rc, so these options have no effect.
	default:
		return fmt.Errorf("option %s is not supported", name)
	}
	return nil
}

// expire parses the line's expiry time, which has the format YYYYMMDD[HHMM[SS]]. The time is local,
// unless the suffix Z marks it as UTC.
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

// Check returns the permissions of the first line that authorizes key to log in as user.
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

// forceCommand is the certificate option that corresponds to the command option of authorized_keys.
const forceCommand = "force-command"

// sourceAddress is the certificate option that limits the client's address. The SSH server enforces it.
const sourceAddress = "source-address"

// certified validates a certificate that the line's authority has signed, and returns the
// permissions that it grants.
func (l *Line) certified(user string, c *ssh.Certificate, now time.Time) (*Permissions, error) {
	principals := l.principals
	if principals == nil {
		principals = []string{user}
	}
	at := slices.IndexFunc(principals, func(p string) bool { return slices.Contains(c.ValidPrincipals, p) })
	if c.CertType != ssh.UserCert || at < 0 {
		return nil, errors.New("not a user certificate for an allowed principal")
	}
	checker := ssh.CertChecker{SupportedCriticalOptions: []string{forceCommand, sourceAddress}, Clock: func() time.Time { return now }}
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

package validation

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/crypto/ssh"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// validateSSHKey checks one public key in the form of a line of an
// authorized_keys file: options, if any, then the algorithm, the key in base64
// and, if any, a comment. The value is never repeated in an error, because it may
// be a private key that somebody pasted.
func validateSSHKey(value string, path *field.Path) field.ErrorList {
	const hidden = "(not shown)"
	switch {
	case len(value) > MaxSSHKey:
		return field.ErrorList{field.TooLong(path, hidden, MaxSSHKey)}
	case holdsPrivateKey(value):
		return field.ErrorList{field.Invalid(path, hidden, "is a private key: specify the public key (the .pub file), and consider this private key disclosed if it was ever written elsewhere")}
	case strings.ContainsFunc(strings.TrimSpace(value), func(r rune) bool { return r != '\t' && unicode.IsControl(r) }):
		return field.ErrorList{field.Invalid(path, hidden, "contains a line break or another control character: specify one key per item, on a single line")}
	case !hasKey(value):
		return field.ErrorList{field.Invalid(path, hidden, "not a public key: use the authorized_keys format, for example \"ssh-ed25519 AAAAC3… me@example.com\"")}
	}
	return nil
}

// keyAlgorithms are what the names of public key algorithms begin with.
var keyAlgorithms = []string{"ssh-", "ecdsa-", "sk-"}

// hasKey says whether an algorithm and a key stand next to each other in the
// line. Whether the key is one is for the guest's sshd to say: it knows algorithms
// that we don't.
func hasKey(line string) bool {
	return anyKey(line, func(string, string) bool { return true })
}

// anyKey tells whether an algorithm and a key stand next to each other of which that is so.
func anyKey(line string, is func(algorithm, key string) bool) bool {
	words := strings.Fields(line)
	for i := 0; i+1 < len(words); i++ {
		for _, prefix := range keyAlgorithms {
			if strings.HasPrefix(words[i], prefix) && is(words[i], words[i+1]) {
				return true
			}
		}
	}
	return false
}

// SSHKeyWarnings tell which lines of an authorized_keys file let nobody in: their key was
// cut off or changed on its way, or they have an option that the guest can't honour. None is
// repeated.
func SSHKeyWarnings(keys []string, path *field.Path) []string {
	var warnings []string
	for i, line := range keys {
		if !anyKey(line, isWhole) {
			warnings = append(warnings, path.Index(i).String()+": the key is incomplete and cannot be used to log in: copy the line of the .pub file again")
		} else if option := notHonoured(line); option != "" {
			warnings = append(warnings, fmt.Sprintf("%s: guests do not support the option %s, so the key cannot be used to log in: remove the option", path.Index(i), option))
		}
	}
	return warnings
}

// honoured are the options of a line that the agent of guests knows.
var honoured = []string{
	"cert-authority", "principals", "command", "expiry-time", "restrict", "pty", "no-pty", "port-forwarding", "no-port-forwarding",
	"agent-forwarding", "no-agent-forwarding", "x11-forwarding", "no-x11-forwarding", "user-rc", "no-user-rc",
}

// notHonoured is the name of the first other option of a line; "": there is none.
func notHonoured(line string) string {
	_, _, options, _, err := ssh.ParseAuthorizedKey([]byte(line))
	if err != nil {
		return ""
	}
	for _, option := range options {
		if name, _, _ := strings.Cut(option, "="); !slices.Contains(honoured, strings.ToLower(name)) {
			return shorten(name)
		}
	}
	return ""
}

// isWhole tells whether a key has the form that the keys of all algorithms have (RFC 4253, 6.6):
// fields with their lengths in front, of which the first is the algorithm's name.
func isWhole(algorithm, key string) bool {
	rest, err := base64.StdEncoding.DecodeString(key)
	for first := true; err == nil && len(rest) > 0; first = false {
		if len(rest) < 4 {
			return false
		}
		length := uint64(binary.BigEndian.Uint32(rest))
		if rest = rest[4:]; length > uint64(len(rest)) || first && string(rest[:length]) != algorithm {
			return false
		}
		if strings.Contains(algorithm, "-cert-") {
			return true // of a certificate some fields have no length
		}
		rest = rest[length:]
	}
	return err == nil && key != ""
}

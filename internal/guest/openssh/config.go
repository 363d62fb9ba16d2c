//go:build linux

package openssh

import (
	"path"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
)

// These are the names of the generated files in the directory dir.
const (
	configFile      = "sshd_config"
	rootConfigFile  = "root.conf"
	keysPrefix      = "keys."
	rootKeysFile    = keysPrefix + "root"
	authoritiesFile = "authorities"
)

// settings is the parsed output of sshd -T. It maps each lowercase keyword to its values.
type settings map[string][]string

func parseSettings(text string) settings {
	s := settings{}
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 {
			keyword := strings.ToLower(words[0]) // OpenSSH 10.4 and later print mixed case
			s[keyword] = append(s[keyword], words[1:]...)
		}
	}
	return s
}

func (s settings) has(keyword string, anyOf ...string) bool {
	return slices.ContainsFunc(s[keyword], func(value string) bool { return slices.Contains(anyOf, value) })
}

// admits reports whether the settings definitely allow a user to open an unrestricted session with
// a public key.
func (s settings) admits(user string, groups []string) bool {
	matches := func(keyword string, anyHost bool, names ...string) bool {
		return slices.ContainsFunc(s[keyword], func(pattern string) bool {
			if anyHost {
				pattern, _, _ = strings.Cut(pattern, "@")
			}
			return slices.ContainsFunc(names, func(name string) bool {
				matched, _ := path.Match(pattern, name) // an invalid pattern does not match
				return matched
			})
		})
	}
	allowed := func(keyword string, names ...string) bool {
		return s[keyword] == nil || matches(keyword, false, names...)
	}
	return (user != "root" || s.has("permitrootlogin", "yes", "without-password", "prohibit-password")) && s.has("pubkeyauthentication", "yes") &&
		s.has("authenticationmethods", "any", "publickey") && s.has("forcecommand", "none") && s.has("chrootdirectory", "none") &&
		allowed("allowusers", user) && allowed("allowgroups", groups...) && !matches("denyusers", true, user) && !matches("denygroups", true, groups...)
}

// contractOnly is an sshd_config block that lets root log in despite the system's restrictions, but
// only with the contract's keys. A list inside a Match block replaces the corresponding global
// list. The block therefore sets DenyUsers and DenyGroups to "/", which matches no user or group.
const contractOnly = `Match User root
AuthorizedKeysFile ` + dir + "/" + rootKeysFile + `
AuthorizedKeysCommand none
TrustedUserCAKeys none
PermitRootLogin prohibit-password
PubkeyAuthentication yes
AuthenticationMethods publickey
AllowUsers root
AllowGroups *
DenyUsers /
DenyGroups /
ForceCommand none
ChrootDirectory none`

// configure returns sshd configuration files as a map from file name to content. The files extend
// the system's settings for the root user. They include the system's file last, because sshd uses
// the first value of each keyword.
func configure(system settings, systemFile, hostKeyFile string, hasPAM bool) map[string]string {
	// List the contract's key files first, so that they take precedence over root's authorized_keys
	// file. cloud-init writes the same keys to that file, but restricts them to a forced command.
	keyFiles := append([]string{dir + "/" + keysPrefix + "%u", dir + "/" + authoritiesFile}, system["authorizedkeysfile"]...)
	lines := []string{
		`HostKey "` + hostKeyFile + `"`,
		"HostKeyAlgorithms " + ssh.KeyAlgoED25519,
		"AuthorizedKeysFile " + strings.Join(slices.DeleteFunc(keyFiles, func(file string) bool { return file == "none" }), " "),
	}
	for _, required := range [][2]string{
		{"pubkeyacceptedalgorithms", ssh.CertAlgoED25519v01},
		{"pubkeyacceptedkeytypes", ssh.CertAlgoED25519v01}, // before OpenSSH 8.5
		{"casignaturealgorithms", ssh.KeyAlgoED25519},
	} {
		if list := system[required[0]]; len(list) == 1 && !slices.Contains(strings.Split(list[0], ","), required[1]) {
			lines = append(lines, required[0]+" "+list[0]+","+required[1])
		}
	}
	if hasPAM && system.has("usepam", "no") { // PAM must not add a way to log in with a password
		lines = append(lines, "UsePAM yes", "KbdInteractiveAuthentication no")
	}
	// Put root's settings in a separate file. A Match block ends where its included file ends.
	// Root's block therefore cannot capture the system's settings, which come next.
	lines = append(lines, "Include "+dir+"/"+rootConfigFile, "Include "+systemFile)
	files := map[string]string{configFile: strings.Join(lines, "\n"), rootConfigFile: ""}
	if !system.admits("root", []string{"root"}) {
		files[rootConfigFile] = contractOnly
	}
	return files
}

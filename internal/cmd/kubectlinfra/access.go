package kubectlinfra

import (
	"strconv"
	"strings"

	"socialweb.computer/infra-apiserver/internal/client"
)

// connectTimeoutSeconds limits how long OpenSSH waits for a guest to answer.
const connectTimeoutSeconds = 15

// loginFiles are the paths of the files that OpenSSH reads for one login.
type loginFiles struct{ key, certificate, knownHosts string }

// sshSettings returns the ssh_config settings for a login, each as KEYWORD=VALUE. Host keys are
// listed under an alias because the address and port may later belong to another guest.
func sshSettings(a *client.SSHAccess, alias string, files loginFiles) []string {
	return []string{
		"Port=" + strconv.Itoa(int(a.Port)), "User=" + a.User,
		"IdentityFile=" + configPath(files.key), "CertificateFile=" + configPath(files.certificate),
		"PubkeyAuthentication=yes", "PreferredAuthentications=publickey", "AddKeysToAgent=no",
		"HostKeyAlias=" + alias, "UserKnownHostsFile=" + configPath(files.knownHosts), "GlobalKnownHostsFile=/dev/null",
		"StrictHostKeyChecking=yes", "CheckHostIP=no", "UpdateHostKeys=no", "VerifyHostKeyDNS=no",
		// The guest may run on a stranger's machine, so a default for all hosts must not enable these.
		"ForwardAgent=no", "ForwardX11=no",
		// ConnectTimeout also covers the banner, which a frozen guest never sends.
		"ConnectTimeout=" + strconv.Itoa(connectTimeoutSeconds), "ServerAliveInterval=15", "ServerAliveCountMax=4",
	}
}

// configPath quotes a path for a setting in which OpenSSH expands % tokens.
func configPath(path string) string {
	return `"` + strings.NewReplacer("%", "%%", `"`, `\"`).Replace(path) + `"`
}

package kubectlinfra

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/util/openssh"
)

// connectionKeywords are the settings that say how to reach a host, and how forwards behave.
var connectionKeywords = []string{
	"hostname", "addressfamily", "bindaddress", "bindinterface", "proxycommand", "proxyusefdpass", "compression", "ipqos",
	"exitonforwardfailure", "gatewayports", "permitremoteopen", "streamlocalbindmask", "streamlocalbindunlink",
}

// forwardingOptions is like options, but lets the forwards on the command line work. OpenSSH can only clear all forwards
// together. If the user's configuration has some, ssh therefore does not read it, and gets its other settings as options.
func (l *sshLogin) forwardingOptions(ctx context.Context) ([]string, error) {
	options := append([]string{"-o", "ClearAllForwardings=no"}, l.options()...)
	settings := openssh.Resolve(ctx, slices.Concat(options, []string{"--", l.Address})...)
	if settings == nil {
		return nil, fmt.Errorf("%w: check the result of: ssh -G %s", errSSHSettings, l.Address)
	}
	if settings["remoteforward"] == "" && settings["localforward"] == "" && settings["dynamicforward"] == "" {
		return options, nil
	}
	if jumps := settings["proxyjump"]; jumps != "" {
		settings["proxycommand"] = jumpCommand(jumps)
	}
	for _, keyword := range connectionKeywords {
		if value := settings[keyword]; value != "" {
			options = append(options, "-o", keyword+"="+value)
		}
	}
	if agent := settings["identityagent"]; agent != "" {
		options = append(options, "-o", "IdentityAgent="+configPath(agent))
	}
	return append(options, "-F", "none"), nil
}

// jumpCommand returns the ProxyCommand for a value of ProxyJump. ProxyJump itself would pass -F on, so that the jump
// hosts would lose their configuration too. Double quotes work both in a shell and on Windows.
func jumpCommand(jumps string) string {
	command := `ssh -W "[%h]:%p"`
	i := strings.LastIndexByte(jumps, ',')
	if i >= 0 {
		command += ` -J "` + jumps[:i] + `"`
	}
	host := jumps[i+1:]
	if at := strings.LastIndexByte(host, '@'); at >= 0 {
		command += ` -l "` + host[:at] + `"`
		host = host[at+1:]
	}
	if name, port, err := net.SplitHostPort(host); err == nil {
		command += " -p " + port
		host = name
	}
	return command + ` "` + strings.Trim(host, "[]") + `"`
}

// checkRemoteForwards returns an error if the user's ssh gives the guests of a domain a forward that is meant for all hosts.
// The domain's settings cannot clear it, because that would also disable ssh -L and the editors that depend on it.
// An empty userConfig selects the default files of ssh.
func (d sshDomain) checkRemoteForwards(ctx context.Context, userConfig, domain string) error {
	var options []string
	if userConfig != "" {
		options = []string{"-F", userConfig}
	}
	// No guest can have this name, so ssh-prepare returns before it calls this function again.
	ofGuests, err := openssh.RemoteForwards(ctx, append(options, "_."+domain)...)
	var ofOthers []string
	if err == nil && len(ofGuests) > 0 {
		ofOthers, err = openssh.RemoteForwards(ctx, append(options, "_")...)
	}
	if err != nil {
		return fmt.Errorf("%w (%w): check the result of ssh -G, and run kubectl infra ssh-config --domain=%s again", errSSHSettings, err, d.name())
	}
	for _, forward := range ofGuests {
		if slices.Contains(ofOthers, forward) {
			return fmt.Errorf("%s gives RemoteForward %s to every host, so the owner of a guest's host could reach your computer: "+
				"move that setting below the line: Host * !*.%s !*.%s", cmp.Or(userConfig, "your SSH configuration"), forward, d.name(), ephemeralPrefix+d.name())
		}
	}
	return nil
}

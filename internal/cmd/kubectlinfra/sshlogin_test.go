package kubectlinfra

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSettingsForAllHostsDoNotApplyToAGuest(t *testing.T) {
	t.Parallel()
	p, w := startWeb(t)
	w.env = append(w.env, "KUBECONFIG="+p.Kubeconfig)
	w.run(t, `sed -i 's,$HOME/,,' bin/ssh`) // ProxyJump passes -F on without quoting it.
	include := w.run(t, "head -n 1 .ssh/config")
	const forward = "Host *\n RemoteForward /tmp/forward-configured /missing\n"
	const exceptGuests = "Host * !*.infra\n RemoteForward /tmp/forward-configured /missing\n"
	const requested = "-R /tmp/forward-requested:/missing"
	for name, c := range map[string]struct{ config, flags, want string }{
		"a remote command":          {"RemoteCommand tmux", "", "/tmp/forward-*\n"},
		"a local command":           {"PermitLocalCommand yes\nLocalCommand echo welcome", "", "/tmp/forward-*\n"},
		"a terminal":                {"RequestTTY force", "", "/tmp/forward-*\n"},
		"a requested terminal":      {"RequestTTY no", "-tt", "/tmp/forward-*\r\n"},
		"a forward":                 {forward, "", "/tmp/forward-*\n"},
		"a requested forward":       {"", requested, "/tmp/forward-requested\n"},
		"both forwards":             {forward, requested, "/tmp/forward-requested\n"},
		"both forwards with a jump": {include + "Host 127.0.0.1\n ProxyJump web.infra,app@front.web.infra\n" + exceptGuests, requested, "/tmp/forward-requested\n"},
	} {
		w.write(t, ".ssh/config", c.config+"\n")
		got := w.do(t.Context(), "kubectl-infra ssh web "+c.flags+" -- 'echo /tmp/forward-*; rm -f /tmp/forward-*'")
		assert.Equal(t, result{out: c.want}, got, name)
	}

	t.Run("a guest's name gets only a forward that is meant for guests", func(t *testing.T) {
		const list = "ssh web.infra 'echo /tmp/forward-*; rm -f /tmp/forward-*'"
		const forGuests = "Host *.infra\n RemoteForward /tmp/forward-guests /missing\n"
		for _, config := range []string{forward, forward + forGuests} {
			w.write(t, ".ssh/config", include+config)
			w.fails(t, sshFailed, "Host * !*.infra !*.ephemeral-infra", list)
		}
		w.write(t, ".ssh/config", include+exceptGuests+forGuests)
		assert.Equal(t, "/tmp/forward-guests\n", w.run(t, list))
	})

	w.write(t, ".ssh/config", forward+" RemoteCommand tmux\n")
	w.run(t, "kubectl-infra exec web -- test ! -e /tmp/forward-configured")
	w.write(t, ".ssh/config", forward+" ProxyCommand sh -c 'echo the proxy of %h >&2'\n")
	w.fails(t, sshFailed, "the proxy of 127.0.0.1", "kubectl-infra ssh web "+requested+" -- true")
	w.write(t, ".ssh/config", "Host jump\n ProxyCommand sh -c 'echo the jump to %r %p >&2'\n"+forward+" ProxyJump alice@jump:2222\n")
	w.fails(t, sshFailed, "the jump to alice 2222", "kubectl-infra ssh web "+requested+" -- true")

	t.Run("a jump host has time to ask for a passphrase", func(t *testing.T) {
		w.run(t, `sed -i 's/ -F / -G -F /' bin/ssh`)
		for config, want := range map[string]string{"": "15", "ProxyJump jump": "120"} {
			w.write(t, ".ssh/config", config+"\n")
			assert.Contains(t, w.run(t, "kubectl-infra exec web -- true"), "\nconnecttimeout "+want+"\n")
		}
	})
}

func TestSSHConfigRefusesAForwardThatAllGuestsReceive(t *testing.T) {
	t.Parallel()
	w := newOfflineWorkstation(t)
	const remedy = "Host * !*.infra !*.ephemeral-infra"
	w.write(t, ".ssh/config", "Host *\n RemoteForward /tmp/a /tmp/b\n")
	w.fails(t, 1, remedy, "kubectl-infra ssh-config")
	require.NotContains(t, w.run(t, "cat .ssh/config"), "Include")
	w.write(t, ".ssh/config", remedy+"\n RemoteForward /tmp/a /tmp/b\n")
	w.run(t, "kubectl-infra ssh-config")

	w.run(t, "kubectl-infra ssh-config --file other/config")
	w.run(t, `printf 'Host *\n RemoteForward /tmp/c /tmp/d\n' >>other/config`)
	w.fails(t, sshFailed, "RemoteForward /tmp/c /tmp/d", "ssh -F other/config web.infra true")
}

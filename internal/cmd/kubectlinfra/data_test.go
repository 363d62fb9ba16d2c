package kubectlinfra

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// TestGuestData runs the commands for data with real controllers and guests. A guest writes one word
// to a file before each backup. Every later guest must have the word of the backup that it receives.
func TestGuestData(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})}
	write := func(word string) { p.run(t, "exec", "db", "--", "sh", "-c", "printf "+word+" >/srv/db/word") }
	read := func(name string) string { return p.run(t, "exec", name, "--", "cat", "/srv/db/word") }
	created := p.do(t.Context(), "create", "db", "--data", "/srv/db")
	require.Zero(t, created.code, created.err)
	require.Contains(t, created.out, "Only the data in /srv/db is backed up.")
	require.NotContains(t, created.err, "recovery-key export", "the key of a dev server is disposable")
	write("first")
	id := strings.TrimSpace(p.run(t, "backup", "db", "-o", "name"))
	require.Contains(t, p.run(t, "backups", "db", "-o", "name"), id)
	require.Regexp(t, `\ndb +Running .* \d+s ago\n`, p.run(t, "list", "db"))

	for range 2 { // The second restore requires another value of data.from.
		write("mistake")
		require.Equal(t, "infra.socialweb.computer/db contract/guest restored\n", p.run(t, "restore", "db", "--from", id[:8], "--timeout=2m"))
		require.Equal(t, "first", read("db"))
	}
	require.Contains(t, p.do(t.Context(), "restore", "db", "--from", "gone@cccccccc", "--timeout=2m").err, "the contract was reverted")

	// The new guest's user data overwrites the word and fails. After the abort, the old guest must run with its own word.
	p.change(t, "db", func(o *v1alpha1.Infra) {
		o.Spec.Private, o.Spec.Contracts[0].UserData = new(false), "#!/bin/sh\nprintf lost >/srv/db/word\nexit 7\n"
	})
	p.background(t, "list", "db", "-w").shows(t, `\ndb +Move blocked `)
	require.Contains(t, p.run(t, "move", "db", "--abort", "--timeout=2m"), "move aborted")
	require.Equal(t, "first", read("db"))
	require.NotContains(t, p.publicRepository(t), "mkdir", "the old guest's script was private")

	clone := p.do(t.Context(), "create", "copy", "--from", "db@"+id, "-q")
	require.Equal(t, result{out: "infra.socialweb.computer/copy created\n"}, clone)
	require.Equal(t, "first", read("copy"))

	// The newest backup has a public manifest, although the Infra has become private since.
	p.change(t, "copy", func(o *v1alpha1.Infra) { o.Spec.Private = new(false) })
	testwait.Until(t, "a backup with the public manifest", func() error {
		p.run(t, "backup", "copy")
		if manifest := p.run(t, "backups", "copy", "--manifest"); !strings.Contains(manifest, "private: false") {
			return errors.New(manifest)
		}
		return nil
	})
	p.change(t, "copy", func(o *v1alpha1.Infra) { o.Spec.Private = new(true) })
	require.Contains(t, p.run(t, "backups", "copy", "--manifest"), "private: true")

	write("last")
	p.run(t, "delete", "db")
	require.Contains(t, p.do(t.Context(), "create", "db", "--data", "/srv/db").err, "an earlier guest with this name has left backups")
	require.Equal(t, "last", read("db"))

	p.run(t, "delete", "copy")
	require.Regexp(t, `Warning: backup \w{8} contains "/srv/db", which data.paths does not cover`, p.do(t.Context(), "create", "copy", "--data", "/srv/bd").err)
	p.run(t, "delete", "db", "copy", "--skip-backup")
}

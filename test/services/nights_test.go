//go:build e2e

package services

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

// runTimer runs the command of the package's unit in a directory whose Compose file it must not read.
func (m *ownMachine) runTimer(t testing.TB) (string, error) {
	unit, err := os.ReadFile(filepath.Join(m.Root, "artifacts", "package", "infra-update@.service"))
	require.NoError(t, err)
	words := strings.Fields(strings.ReplaceAll(regexp.MustCompile(`ExecStart=/usr/(.*)`).FindStringSubmatch(string(unit))[1], "%i", m.name))
	cmd := exec.CommandContext(t.Context(), filepath.Join(m.Root, words[0]), append(words[1:], "--config", filepath.Join(m.Dir, "standalone.yaml"))...)
	cmd.Dir, cmd.Env = filepath.Join(m.Root, "examples", "guestbook"), []string{"PATH=/usr/bin"}
	output, err := cmd.CombinedOutput()
	t.Logf("%s %s\n%s", time.Now().Format(time.TimeOnly), cmd, output)
	require.NotContains(t, string(output), projectPassword)
	return string(output), err
}

// migrateSlowly is an entry point that never works again if its migration is interrupted.
const migrateSlowly = `test $1 = -migrate || test -e /named/migrated && exec $0 "$@"
	test -e /named/migrating && exit 9
	touch /named/migrating; sleep 180; touch /named/migrated; exec $0 "$@"`

func TestNights(t *testing.T) {
	t.Parallel()
	m := newOwnMachine(t, testpds.StartDev(t, testpds.Options{}), "")
	p := newProjectIn(t, m.world)
	firstBackup := regexp.MustCompile(`Backed up as (\w+)`).FindStringSubmatch(p.deploy(t, "--port=http=80", "--registry-auth=auth.json"))
	require.NotNil(t, firstBackup)
	m.saveKey(t)
	m.infra(t, "expose", "80", "--host", projectHost, "--public")
	p.awaitGuest(t)
	p.client = startClient(t, p.world, projectPassword)
	const rule = " OUTPUT -p tcp --dport 5000 -j REJECT"
	const crashed = `UpdateRolledBack \(warning.*miniflux has crashed with exit code 7; the backup from before the update is \w{8}`
	for _, night := range []struct {
		name                  string
		before                func()
		fails, restarts       bool
		output, status, build string
	}{
		{"no change", func() {}, false, false, "miniflux unchanged", "^Nothing needs", "first"},
		{"a migration of three minutes in the entry point", func() {
			p.registry.pushMiniflux(t, "good", "sh", "-c", migrateSlowly)
		}, false, true, "may be migrating.*miniflux updated", "^Nothing needs", "good"},
		{"another platform", func() { p.registry.pushOtherPlatform(t) }, false, false, "miniflux unchanged", "^Nothing needs", "good"},
		{"a crash after 45 seconds", func() {
			p.registry.pushMiniflux(t, "crashing", "sh", "-c", `test $1 = -migrate && exec $0 $1; trap exit TERM; $0 "$@" & sleep 45 & wait $!; echo out of luck; exit 7`)
		}, true, true, "out of luck.*was rolled back.*restore miniflux .*--from", crashed + ".*1 problem", "good"},
		{"another platform of the rejected image", func() { p.registry.pushOtherPlatform(t) }, false, false, "--retry.*miniflux unchanged", crashed + ".*1 problem", "good"},
		{"a database that refuses its data", func() {
			p.registry.pushPostgreSQL(t, "next", "sh", "-c", "echo database files are incompatible with server; exit 1")
		}, true, true, "files are incompatible.*was rolled back", "UpdateRolledBack.*the service db .*1 problem", "good"},
		{"an unreachable registry", func() { p.ssh(t, "iptables -I"+rule) }, true, false, "nothing was changed", "PullFailed.*2 problems", "good"},
		{"a corrected image", func() {
			p.ssh(t, "iptables -D"+rule)
			p.registry.pushMiniflux(t, "corrected")
		}, false, true, "miniflux updated", `ImagesSkipped \(note.*images of db .*Nothing needs`, "corrected"},
	} {
		containers := p.containers(t)
		night.before()
		output, err := m.runTimer(t)
		require.Equal(t, night.fails, err != nil, night.name)
		require.Regexp(t, "(?s)"+night.output, output, night.name)
		require.Regexp(t, "(?s)"+night.status, p.Do(t, "", "infra", "status").Out, night.name)
		require.Equal(t, night.restarts, containers != p.containers(t), night.name)
		require.Equal(t, night.build+" first", p.in(t, "miniflux", "echo $BUILD")+" "+p.in(t, "db", "echo $BUILD"), night.name)
		p.client.verify(t, p.guest.UID)
	}
	journal := p.ssh(t, "journalctl -u infra-compose")
	require.Regexp(t, "(?s)out of luck.*files are incompatible", journal)
	require.NotContains(t, journal, projectPassword)

	p.registry.pushMiniflux(t, "never deployed")
	p.restoreEmptyDatabase(t, firstBackup[1])
	require.Equal(t, "corrected first", p.in(t, "miniflux", "echo $BUILD")+" "+p.in(t, "db", "echo $BUILD"))
	p.registry.pushMiniflux(t, "corrected")
	output, err := m.runTimer(t)
	require.NoError(t, err)
	require.Regexp(t, "(?s)images of db were rolled back.*miniflux unchanged", output)

	p.requireNoMigration(t, "restart", "stop", "start miniflux", "run --rm -T miniflux test migrate", "stop", "up -d")

	override, err := os.ReadFile(filepath.Join(p.dir, "compose.override.yaml"))
	require.NoError(t, err)
	p.write(t, "compose.override.yaml", strings.Replace(string(override), "\n  miniflux:\n", "\n  miniflux:\n    volumes_from: [migrate]\n", 1))
	p.deploy(t)
	require.Contains(t, p.Do(t, "", "infra", "compose", p.name, "up", "-d").Err, "would run the migration migrate again")
	p.requireNoMigration(t, "restart", "stop", "start", "run --rm -T --no-deps miniflux test migrate", "up -d db")
}

// restoreEmptyDatabase restores a backup from before the client's first write.
func (p *project) restoreEmptyDatabase(t *testing.T, backup string) {
	old := p.guest.UID
	p.infra(t, "restore", "--from", backup)
	p.awaitGuest(t)
	p.client.discardAfter(old, span{})
	p.client.verify(t, p.guest.UID)
}

// requireNoMigration runs commands of Compose. They must restart the database, but neither run the migration nor recreate a container.
func (p *project) requireNoMigration(t *testing.T, commands ...string) {
	since, containers := p.ssh(t, "date +%s.%N"), p.containers(t)
	for _, command := range commands {
		p.infra(t, "compose", strings.Fields(command)...)
	}
	started := p.ssh(t, "docker events --since "+since+" --until 0s --filter event=start --format {{.Actor.Attributes.name}}")
	require.Contains(t, started, "miniflux-db-1")
	require.NotContains(t, started, "migrate")
	require.Equal(t, containers, p.containers(t))
}

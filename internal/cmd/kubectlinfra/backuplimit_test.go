package kubectlinfra

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

func TestCreateSetsTheBackupLimit(t *testing.T) {
	for flags, want := range map[string]string{
		"--storage 25Gi":                        "",
		"--storage 100Gi":                       "maxSize: 200Gi",
		"--storage 1Pi":                         "maxSize: 1Pi",
		"--storage 100Gi --max-backup-size 1Gi": "maxSize: 1Gi",
	} {
		r := runOffline(t, strings.Fields("create db --data /srv --dry-run -o yaml "+flags)...)
		assert.Zero(t, r.code, r.err)
		assert.Equal(t, want, regexp.MustCompile("maxSize.*").FindString(r.out), flags)
	}
	for size, want := range map[string]string{"1Gi": "requires --data", "0": "use 1Mi to 1Pi", "2Pi": "use 1Mi to 1Pi", "200": "only 200 bytes"} {
		assert.Contains(t, runOffline(t, "create", "db", "--dry-run", "--max-backup-size", size).err, want)
	}
}

func TestBackupLimitGrowsWithTheDisk(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{})}
	p.run(t, "create", "db", "--data=/srv", "--wait=false")
	for _, step := range []struct {
		flag  string
		want  int64
		warns bool
	}{
		{"--storage=20Gi", 50, false},
		{"--storage=40Gi", 80, false},
		{"--storage=100Gi", 200, false},
		{"--storage=30Gi", 200, false},
		{"--max-backup-size=70Gi", 70, false},
		{"--storage=300Gi", 70, true},
		{"--cpu=2", 70, false},
	} {
		r := p.do(t.Context(), "resize", "db", "--wait=false", step.flag)
		require.Zero(t, r.code, r.err)
		require.Equal(t, step.want<<30, p.get(t, "db").Spec.Contracts[0].Data.SizeLimit(), step.flag)
		require.Equal(t, step.warns, strings.Contains(r.err, "resize db guest --max-backup-size 600Gi"), r.err)
	}
	p.run(t, "create", "plain", "--wait=false")
	p.refuses(t, "declares no data", "resize plain --max-backup-size=1Gi")
	p.run(t, "resize", "plain", "--wait=false", "--storage=100Gi")
}

// First the backups outgrow the limit, and then the files do.
func TestPrintedCommandRaisesTheBackupLimit(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})}
	shell := func(command string) { p.run(t, "exec", "db", "--", "sh", "-c", command) }
	obey := func(message string) {
		failure := p.do(t.Context(), "backup", "db").err
		require.Regexp(t, message, failure)
		require.Regexp(t, `\n.*infra resize db --max-backup-size SIZE`, p.do(t.Context(), "status").out)
		command := regexp.MustCompile("`kubectl.infra (.*)`").FindStringSubmatch(failure)
		require.NotNil(t, command, failure)
		p.run(t, strings.Fields(command[1])...)
		testwait.Until(t, "the problem ends", func() error {
			if r := p.do(t.Context(), "status"); r.code != 0 {
				return errors.New(r.out)
			}
			return nil
		})
		p.run(t, "backup", "db")
	}
	p.run(t, "create", "db", "--data=/srv/db", "--max-backup-size=3Mi")
	shell("touch /root/same-guest; head -c 2M /dev/urandom >/srv/db/rows")
	p.run(t, "backup", "db")
	shell("head -c 2M /dev/urandom >/srv/db/rows")
	obey(`data.maxSize \(3Mi\), and the newest one has 2Mi of data`)
	shell("truncate -s 1536M /srv/db/rows")
	obey(`the data has 1.5Gi.* data.maxSize is 1Gi`)
	shell("test -e /root/same-guest")

	// The final backup of the old guest already requires the new limit.
	p.run(t, "resize", "db", "--max-backup-size=1Mi")
	shell("truncate -s 2M /srv/db/rows")
	p.run(t, "resize", "db", "--memory=2Gi", "--max-backup-size=90Gi", "--timeout=2m")
	require.Contains(t, p.run(t, "create", "copy", "--from=db@latest", "--dry-run", "-o", "yaml"), "maxSize: 90Gi")
	p.run(t, "delete", "db", "--skip-backup")
}

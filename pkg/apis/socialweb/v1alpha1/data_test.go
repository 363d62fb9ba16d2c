package v1alpha1

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestCheckDataPath(t *testing.T) {
	for _, dir := range []string{"/srv", "/home/me/my files", "/var/lib/postgresql", "/var/lib/infra-guest2", "/etcd", "/usrdata", "/opt/données", "/data2", "/etc/postgresql", "/usr/local/etc"} {
		require.NoError(t, CheckDataPath(dir, "/data"), dir)
	}
	for want, dirs := range map[string][]string{
		"absolute":              {"", "srv", "~/data", "../srv"},
		`write "/srv"`:          {"/srv/", "//srv", "/opt/../srv", "/./srv"},
		"whole file system":     {"/"},
		"cannot move":           {"/etc", "/etc/ssh", "/etc/systemd/system", "/etc/netplan", "/usr/local/sbin", "/run", "/var/run", "/proc", "/sys", "/dev/shm", "/boot", "/lib", "/var/lib/infra-guest/state"},
		"contains /var/lib/inf": {"/var", "/var/lib"},
		"control characters":    {"/a\x00b", "/a\nb", "/a\x1b[2J", "/a\xff", "/a\u202eb"},
		"at most 1024":          {"/" + strings.Repeat("a", 1024)},
		"below /usr/local":      {"/usr", "/usr/local", "/usr/share/a"},
		"twice":                 {"/data/db"},
		`overlaps "/data/db"`:   {"/data", "/data/db/wal"},
	} {
		for _, dir := range dirs {
			require.ErrorContains(t, CheckDataPath(dir, "/data/db"), want, "%q", dir)
		}
	}
}

func TestParseFrom(t *testing.T) {
	for from, want := range map[string]BackupSource{
		"":                      {},
		"none":                  {None: true},
		"0123abcd":              {ID: "0123abcd"},
		strings.Repeat("f", 64): {ID: strings.Repeat("f", 64)},
		"shop.eu/db@0123abcd":   {Repository: "shop.eu/db", ID: "0123abcd"},
	} {
		got, err := ParseFrom(from)
		require.NoError(t, err, from)
		require.Equal(t, want, got)
	}
	for _, from := range []string{
		"None", "latest", "0123abc", "0123ABCD", "0123-abcd", strings.Repeat("f", 65), "@0123abcd", "shop@0123abcd", "shop/db@", "shop/db",
		"shop/db@none", "../db@0123abcd", "shop/..@0123abcd", "/shop/db@0123abcd", "a/b/c@0123abcd", "a/b@a/b@0123abcd",
	} {
		_, err := ParseFrom(from)
		require.Error(t, err, from)
	}
}

func TestDataDefaults(t *testing.T) {
	values := func(d *ContractData) []any { return []any{d.Every(), d.Days(), d.MaxPause(), d.SizeLimit()} }
	for _, d := range []*ContractData{nil, {}} {
		require.Equal(t, []any{time.Hour, 30, 10 * time.Second, int64(50 << 30)}, values(d))
	}
	require.Equal(t, []any{time.Minute, 7, time.Duration(0), int64(1 << 30)}, values(&ContractData{
		EverySeconds: new(int32(60)), KeepDays: new(int32(7)), MaxPauseSeconds: new(int32(0)), MaxSize: new(resource.MustParse("1Gi")),
	}))

	require.Empty(t, (&Contract{}).Power().OnPowerOff)
	require.Equal(t, PowerOffStop, (&Contract{Data: &ContractData{}}).Power().OnPowerOff)
	require.Empty(t, (&Contract{Data: &ContractData{}, OnPowerOff: PowerOffRelease}).Power().OnPowerOff)
}

// The test edits a contract with data. Each edit must change the recipient of the backups, but no
// edit of data may change the recipient of a Secret or the guest's baseline.
func TestBackupRecipient(t *testing.T) {
	base := &Contract{Data: &ContractData{Paths: []string{"/srv"}}}
	require.Equal(t, "sha256:6fff1dea68fa4efb5355c0098e4fc1da14aecf490ea29d52e10c9647f42feed9", base.BackupRecipient(), "stored recipients must keep matching")
	for name, edit := range map[string]func(*Contract){
		"no data":         func(c *Contract) { c.Data = nil },
		"paths":           func(c *Contract) { c.Data.Paths = []string{"/opt"} },
		"everySeconds":    func(c *Contract) { c.Data.EverySeconds = new(int32(1)) },
		"keepDays":        func(c *Contract) { c.Data.KeepDays = new(int32(1)) },
		"maxPauseSeconds": func(c *Contract) { c.Data.MaxPauseSeconds = new(int32(0)) },
		"maxSize":         func(c *Contract) { c.Data.MaxSize = new(resource.MustParse("1Mi")) },
		"exclude":         func(c *Contract) { c.Data.Exclude = []string{"/srv/a"} },
		"restoreToken":    func(c *Contract) { c.Data.RestoreToken = "1" },
		"from":            func(c *Contract) { c.Data.From = FromNone },
	} {
		c := base.DeepCopy()
		edit(c)
		require.NotEqual(t, base.BackupRecipient(), c.BackupRecipient(), name)
		require.Equal(t, (&Contract{}).Recipient(), c.Recipient(), name)
		require.False(t, c.NeedsNewGuest(base, "did:web:host.example"), name)
	}
	c := base.DeepCopy()
	c.Data.KeepDays, c.Data.MaxSize = new(int32(30)), new(resource.MustParse("51200Mi"))
	require.Equal(t, base.BackupRecipient(), c.BackupRecipient(), "explicit defaults")
	c.UserData = "other"
	require.NotEqual(t, base.BackupRecipient(), c.BackupRecipient())
}

func TestPrepareCountsLikeUserData(t *testing.T) {
	base, c := &Contract{Data: &ContractData{}}, &Contract{Data: &ContractData{Prepare: "#!/bin/sh"}}
	require.NotEqual(t, base.Recipient(), c.Recipient())
	require.NotEqual(t, base.BackupRecipient(), c.BackupRecipient())
	require.Equal(t, c.Recipient(), c.GuestSpec().Recipient())
	require.True(t, c.NeedsNewGuest(base, ""))
}

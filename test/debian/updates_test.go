//go:build e2e

package debian

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// updates starts an agent beside cloud-init. The argument of the function "update" has the fields of a guest.Update.
const updates = cloudInit + "boot\n" + contract + `
update() { echo "{$(echo null | infra-guest data --update | grep -o '"revision":"[^"]*"'), $1}" | infra-guest data --update >/dev/null; }
`

func TestRemovedKeyLeavesTheFilesOfCloudInit(t *testing.T) {
	t.Parallel()
	const logins = "try removed root; try removed debian; try kept root; try kept debian"
	got := inRoot(t, nil, updates+`
for name in removed kept; do ssh-keygen -q -t ed25519 -N '' -f /test/$name; done
printf '{"instanceId": "one", "userData": "#cloud-config\\ntimezone: UTC", "sshAuthorizedKeys": ["%s", "%s"]}' \
  "$(cat /test/removed.pub)" "$(cat /test/kept.pub)" >/test/configuration
configure`,
		`grep -cFf /test/removed.pub /home/debian/.ssh/authorized_keys; `+logins,
		`update '"keys": {"lines": ["'"$(cat /test/kept.pub)"'"]}'; `+logins,
		"restart_agent --system; infra-guest status --wait >/dev/null; "+logins)
	require.Equal(t, []string{"1\nin in in in ", "out out in in ", "out out in in "}, got[1:], got[0])
}

func TestPrivateNameSurvivesManageEtcHosts(t *testing.T) {
	t.Parallel()
	const userData = "#cloud-config\nmanage_etc_hosts: true\nruncmd: ['getent -s files hosts db.internal >/out/address']\n"
	got := inRoot(t, userDataFiles(t, userData, nil),
		updates+`update '"table": {"targets": [{"name": "db", "ports": [{"local": 5432, "remote": 5432}]}]}'; configure`,
		"cat /out/address", "cat /etc/hosts",
		"restart_agent --system; await getent -s files hosts db.internal; getent -s files hosts db.internal")
	require.Contains(t, got[1], "db.internal", got[0])
	require.Contains(t, got[2], "manage_etc_hosts", "cloud-init has written the file")
	require.Equal(t, got[1], got[3], "the address after a reboot")
}

package guest

import (
	"fmt"
	"strings"
)

// cloudConfig has cloud-init make the agent a service, at each start: it may be a newer one. It stops
// after the console's login, whose end hangs up the line by which the agent tells its own.
const cloudConfig = `#cloud-config
bootcmd:
- |
  set -e
  mkdir -p /run/infra-seed /usr/local/sbin /var/lib/infra-guest/seed
  %s
  mv /usr/local/sbin/infra-guest.new /usr/local/sbin/infra-guest
  install -m 644 /run/infra-seed/meta-data /var/lib/infra-guest/seed/meta-data
  umount /run/infra-seed
  cat > /etc/systemd/system/infra-guest.service <<END
  [Unit]
  Description=Agent of the guest
  After=network-online.target
  Before=serial-getty@ttyS0.service
  Wants=network-online.target
  [Service]
  ExecStart=/usr/local/sbin/infra-guest serve --machine%s
  Restart=always
  KillMode=process
  OOMPolicy=continue
  [Install]
  WantedBy=multi-user.target
  END
  systemctl daemon-reload
  systemctl enable --now --no-block infra-guest.service
`

// CloudConfig is the user data by which a cloud image becomes a guest. The commands of install
// mount the seed at /run/infra-seed and write the agent to /usr/local/sbin/infra-guest.new; the
// options are the agent's.
func CloudConfig(install []string, options ...string) string {
	var more strings.Builder
	for _, o := range options {
		more.WriteString(" " + o)
	}
	return fmt.Sprintf(cloudConfig, strings.Join(install, "\n  "), more.String())
}

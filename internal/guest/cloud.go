package guest

import (
	"fmt"
	"net/netip"
	"strings"
)

// cloudConfig makes cloud-init install the agent as a service. It runs at every boot, because the
// agent and its units may have been updated. The agent is stopped after the console's getty,
// because stopping the getty hangs up the serial line on which the agent reports.
//
// The agent also runs in emergency and rescue mode, so it is only ordered after sysinit.target and does not
// require it. It does not start without its directory, because it would generate another host key. An instance
// of infra-guest-maintenance@.service runs during each of these modes. It keeps the network up, and its
// runtime directory is the [Maintenance.Marker]. cloud-init also runs in a boot that has failed, so it starts
// the instance if the mode began before the unit was installed.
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
  DefaultDependencies=no
  IgnoreOnIsolate=yes
  ConditionPathExists=/var/lib/infra-guest/seed
  After=local-fs.target sysinit.target basic.target network-online.target
  Before=serial-getty@ttyS0.service shutdown.target
  Conflicts=shutdown.target
  Wants=network-online.target
  [Service]
  ExecStart=/usr/local/sbin/infra-guest serve --machine%s
  Restart=always
  KillMode=process
  OOMPolicy=continue
  [Install]
  WantedBy=multi-user.target emergency.target rescue.target
  END
  cat > /etc/systemd/system/infra-guest-maintenance@.service <<END
  [Unit]
  Description=Network of the guest in %%i mode
  DefaultDependencies=no
  PartOf=%%i.target
  After=network.target
  Before=infra-guest.service shutdown.target
  Conflicts=shutdown.target
  [Service]
  RuntimeDirectory=infra-guest-%%i
  ExecStartPre=-/sbin/modprobe -qa virtio_net virtio_console
  ExecStart=/usr/local/sbin/infra-guest keep-network %s
  END
  for mode in emergency rescue; do
    mkdir -p /etc/systemd/system/$mode.target.wants
    ln -sf ../infra-guest-maintenance@.service /etc/systemd/system/$mode.target.wants/infra-guest-maintenance@$mode.service
  done
  systemctl daemon-reload
  for mode in emergency rescue; do
    if systemctl --quiet is-active $mode.target; then systemctl start --no-block infra-guest-maintenance@$mode.service; fi
  done
  systemctl enable --now --no-block infra-guest.service
`

// CloudConfig returns the user data that turns a cloud image into a guest. address is the machine's own
// address, whose gateway is the first address of the prefix. The commands in install mount the seed at
// /run/infra-seed and write the agent to /usr/local/sbin/infra-guest.new. The options are passed to the agent.
func CloudConfig(address netip.Prefix, install []string, options ...string) string {
	var more strings.Builder
	for _, o := range options {
		more.WriteString(" " + o)
	}
	return fmt.Sprintf(cloudConfig, strings.Join(install, "\n  "), more.String(), address)
}

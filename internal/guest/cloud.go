package guest

import (
	"fmt"
	"net/netip"
	"strings"
)

// cloudConfig makes cloud-init install the agent as a service. The script runs at every boot,
// because the agent and its units may have been updated.
//
// systemd stops the console's getty before it stops the agent. Stopping the getty hangs up the
// serial line on which the agent reports to the host.
//
// The agent must also run in emergency mode and in rescue mode. Its unit is therefore ordered after
// sysinit.target, but does not require that target. If /var/lib/infra-guest/seed is missing,
// systemd does not start the agent, because the agent would generate another host key.
//
// In each of the two modes, an instance of infra-guest-maintenance@.service keeps the network up.
// The runtime directory of that service is the [Maintenance.Marker]. A failed boot can enter a mode
// before the service is installed. Such a boot still runs cloud-init, so the script starts the
// service if a mode is already active.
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

// CloudConfig returns the user data that turns a cloud image into a guest. The argument address is
// the machine's own IP address and prefix. The first address of that prefix serves as the gateway.
// The argument install lists shell commands. They must mount the seed at /run/infra-seed, and write
// the agent to /usr/local/sbin/infra-guest.new. The options are passed to the agent.
func CloudConfig(address netip.Prefix, install []string, options ...string) string {
	var more strings.Builder
	for _, o := range options {
		more.WriteString(" " + o)
	}
	return fmt.Sprintf(cloudConfig, strings.Join(install, "\n  "), more.String(), address)
}

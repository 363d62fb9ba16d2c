package client

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// peersFile lists the endpoints of all guests of the deployment.
const peersFile = "/etc/infra/peers"

// inMachine is a command that succeeds only in a guest of the provider qemu or container. It also checks
// for the disk device, to exclude a sandbox that runs inside such a guest.
const inMachine = `/bin/sh -c 'test -S ` + guest.ContainerLine + ` || test -b /dev/vda && grep -qx ` + guest.MachineLine + ` /sys/class/virtio-ports/*/name'`

// WritePeers atomically replaces the guest's list of peers. It uses only the shell, so it works
// with every version of the agent. The shell command checks the size of the new list, so that the
// old list stays in place if the connection breaks during the transfer.
func (c *Client) WritePeers(ctx context.Context, list []byte) error {
	// If the guest is a virtual machine, replace 127.0.0.1 with the guest's gateway address. In the
	// list, 127.0.0.1 means the host's loopback interface, which a virtual machine reaches only
	// through its gateway.
	if loopback := []byte(" 127.0.0.1 "); bytes.Contains(list, loopback) && c.call(ctx, inMachine, nil, io.Discard) == nil {
		list = bytes.ReplaceAll(list, loopback, []byte(" "+guest.Network.Gateway.String()+" "))
	}
	script := fmt.Sprintf(`umask 022; f=%s; mkdir -p ${f%%/*} && cat >$f.new && [ $(wc -c <$f.new) -eq %d ] && mv -f $f.new $f`, peersFile, len(list))
	return c.call(ctx, "/bin/sh -c '"+script+"'", list, io.Discard)
}

package client

import (
	"context"
	"fmt"
	"io"
)

// peersFile lists the endpoints of all guests of the deployment.
const peersFile = "/etc/infra/peers"

// WritePeers atomically replaces the guest's list of peers. It uses only the shell, so it works with
// every version of the agent. The size check keeps the old list if the connection is lost.
func (c *Client) WritePeers(ctx context.Context, list []byte) error {
	script := fmt.Sprintf(`umask 022; f=%s; mkdir -p ${f%%/*} && cat >$f.new && [ $(wc -c <$f.new) -eq %d ] && mv -f $f.new $f`, peersFile, len(list))
	return c.call(ctx, "/bin/sh -c '"+script+"'", list, io.Discard)
}

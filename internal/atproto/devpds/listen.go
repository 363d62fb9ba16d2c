package devpds

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
)

// listenReusingPort listens on the configured address. If no address is configured, it tries the
// address of the previous run. Reusing that address keeps existing URLs valid, both in cached DID
// documents and in an AtprotoRepo's spec.pds.
func listenReusingPort(ctx context.Context, c Config) (net.Listener, error) {
	if c.ListenAddr != "" || c.Memory {
		return listenOn(ctx, or(c.ListenAddr, "127.0.0.1:0"))
	}
	file := filepath.Join(c.Dir, "address")
	last, _ := os.ReadFile(file) // if the file is missing or unreadable, use a new port
	ln, err := listenOn(ctx, or(strings.TrimSpace(string(last)), "127.0.0.1:0"))
	if err != nil {
		if ln, err = listenOn(ctx, "127.0.0.1:0"); err != nil {
			return nil, err
		}
	}
	if err := os.WriteFile(file, []byte(ln.Addr().String()+"\n"), 0o600); err != nil {
		_ = ln.Close()
		return nil, fmt.Errorf("save the address: %w", err)
	}
	return ln, nil
}

func listenOn(ctx context.Context, address string) (net.Listener, error) {
	var lc net.ListenConfig
	ln, err := lc.Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	return ln, nil
}

package installation

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"
)

// Listen opens a port on 127.0.0.1. flag is the name of the setting that selects the port, for
// error messages.
func Listen(ctx context.Context, port int, flag string) (net.Listener, error) {
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "tcp4", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, PortInUse(port, flag)
	case errors.Is(err, syscall.EACCES):
		return nil, fmt.Errorf("%s %d: permission denied: choose port 1024 or higher, or 0 for any free port", flag, port)
	case err != nil:
		return nil, fmt.Errorf("%s %d: %w", flag, port, err)
	}
	return l, nil
}

// PortInUse returns the error for a port that another process uses.
func PortInUse(port int, flag string) error {
	return fmt.Errorf("%s %d: the port is in use on 127.0.0.1: stop the process that uses it, or choose another port (0 for "+
		"any free port)", flag, port)
}

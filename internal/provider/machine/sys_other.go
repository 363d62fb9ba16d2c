//go:build !linux

package machine

import (
	"errors"
	"net"
)

// Machines run only on Linux. This file lets the controller compile on other systems.

func peerUser(net.Conn) (int, error) { return 0, errors.New("machines require Linux") }

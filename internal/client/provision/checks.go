package provision

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

var (
	portCheck = regexp.MustCompile(`^(-?\d+)(/.*)?$`)
	// addressCheck matches a URL, HOST:PORT, a port that is followed by something other than a path, and
	// a path without a port.
	addressCheck = regexp.MustCompile(`^(\w+://|[\w.-]*:\d+|\d+[\s,:?]|\d+/(tcp|udp)$|/\w*$)`)
)

// ParseChecks parses checks of the forms PORT, PORT/PATH and COMMAND for the contract GuestContract.
// The guest's sh runs a command.
func ParseChecks(specs []string) ([]v1alpha1.Check, error) {
	var checks []v1alpha1.Check
	for _, spec := range specs {
		check, err := parseCheck(strings.TrimSpace(spec))
		if err != nil {
			return nil, err
		}
		checks = append(checks, check)
	}
	return checks, nil
}

func parseCheck(spec string) (v1alpha1.Check, error) {
	check := v1alpha1.Check{Contract: client.GuestContract}
	if spec == "" || addressCheck.MatchString(spec) {
		return check, fmt.Errorf("%q: specify one port (8080), a port and an HTTP path (8080/healthz), or a command", spec)
	}
	match := portCheck.FindStringSubmatch(spec)
	if match == nil {
		check.Exec = &v1alpha1.ExecCheck{Command: []string{"sh", "-c", spec}}
		return check, nil
	}
	port, err := strconv.ParseUint(match[1], 10, 16)
	switch path := match[2]; {
	case err != nil || port == 0:
		return check, fmt.Errorf("%q: use a TCP port from 1 to 65535", spec)
	case path == "":
		check.TCPSocket = &v1alpha1.TCPSocketCheck{Port: int32(port)}
	default:
		check.HTTPGet = &v1alpha1.HTTPGetCheck{Port: int32(port), Path: path}
	}
	return check, nil
}

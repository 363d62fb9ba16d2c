// Package annotation reads the values of annotations.
package annotation

import (
	"slices"
	"strconv"
	"strings"
)

// Notice is the annotation with the notice because of which a ComputeContract excludes a host. It keeps
// the host's reason after the old guest has ended, and is only displayed.
const Notice = "infra.socialweb.computer/notice"

// CheckNow is the annotation whose change runs the checks of a ComputeContract at once. Their first failure then counts.
const CheckNow = "infra.socialweb.computer/check-now"

// DropDamagedBackups is the annotation that lets one manual backup delete the earlier backups that lack data. It applies
// only to the request that has the same value.
const DropDamagedBackups = "infra.socialweb.computer/drop-damaged-backups"

// Restored marks a write that puts back what a deployment had, as an abort, an undelete or a recovery does.
// The server then refuses only an invalid spec, and does not take the write for a choice to publish. It does not store the annotation.
const Restored = "infra.socialweb.computer/restored"

// StopByDefault is "true" on a ComputeContract whose onPowerOff is Stop only because its contract names no policy,
// and "false" if the contract names one. If it is absent, the default for that guest is Release.
const StopByDefault = "infra.socialweb.computer/stop-by-default"

// Enabled reports whether a Boolean annotation is switched on. Earlier releases accepted any value
// that is not empty, so only the usual words for false switch it off.
func Enabled(value string) bool {
	return !slices.Contains([]string{"", "false", "f", "no", "n", "off", "0"}, strings.ToLower(strings.TrimSpace(value)))
}

// FormatPorts returns a list of ports, separated by commas.
func FormatPorts(ports []int32) string {
	words := make([]string, len(ports))
	for i, port := range ports {
		words[i] = strconv.Itoa(int(port))
	}
	return strings.Join(words, ",")
}

// Ports reads the result of FormatPorts. It ignores entries that are not ports.
func Ports(value string) (ports []int32) {
	for word := range strings.SplitSeq(value, ",") {
		if port, err := strconv.ParseUint(strings.TrimSpace(word), 10, 16); err == nil && port > 0 {
			ports = append(ports, int32(port))
		}
	}
	return ports
}

// TCPSuffix follows a port in AnnotationRoutePorts whose service need not speak HTTP. Ports, and so an earlier release, ignores that entry.
const TCPSuffix = "/tcp"

// TCPPorts is like Ports for the entries with TCPSuffix.
func TCPPorts(value string) (ports []int32) {
	for word := range strings.SplitSeq(value, ",") {
		if number, found := strings.CutSuffix(word, TCPSuffix); found {
			ports = append(ports, Ports(number)...)
		}
	}
	return ports
}

package model

import (
	"slices"
	"strconv"
	"strings"
)

// AnnotationNotice is the annotation with the notice because of which a ComputeContract excludes a host. It keeps
// the host's reason after the old guest has ended, and is only displayed.
const AnnotationNotice = "infra.socialweb.computer/notice"

// AnnotationCheckNow is the annotation whose change runs the checks of a ComputeContract at once. Their first failure then counts.
const AnnotationCheckNow = "infra.socialweb.computer/check-now"

// AnnotationDropDamagedBackups is the annotation that lets one manual backup delete the earlier backups that lack data. It applies
// only to the request that has the same value.
const AnnotationDropDamagedBackups = "infra.socialweb.computer/drop-damaged-backups"

// AnnotationRestored marks a write that puts back what a deployment had, as an abort, an undelete or a recovery does.
// The server then refuses only an invalid spec, and does not take the write for a choice to publish. It does not store the annotation.
const AnnotationRestored = "infra.socialweb.computer/restored"

// AnnotationScriptsPublished is "true" on the ComputeContract of a private deployment once a record has contained its scripts.
const AnnotationScriptsPublished = "infra.socialweb.computer/scripts-published"

// AnnotationPrivateScripts lists the digests of the scripts because of which an abort has made a deployment private. The
// server refuses to publish them, because a manifest that omits a script does not remove it.
const AnnotationPrivateScripts = "infra.socialweb.computer/private-scripts"

// AnnotationStopByDefault is "true" on a ComputeContract whose onPowerOff is Stop only because its contract names no policy,
// and "false" if the contract names one. If it is absent, the default for that guest is Release.
const AnnotationStopByDefault = "infra.socialweb.computer/stop-by-default"

// AnnotationSandbox is "true" on an EphemeralInfra that `run` or `create --ttl` has made. It is not a job, so it is Ready while
// its guest runs, and its deadline is no failure.
const AnnotationSandbox = "infra.socialweb.computer/sandbox"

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

// ParsePorts reads the result of FormatPorts. It ignores entries that are not ports.
func ParsePorts(value string) (ports []int32) {
	for word := range strings.SplitSeq(value, ",") {
		if port, err := strconv.ParseUint(strings.TrimSpace(word), 10, 16); err == nil && port > 0 {
			ports = append(ports, int32(port))
		}
	}
	return ports
}

// TCPSuffix follows a port in AnnotationRoutePorts whose service need not speak HTTP. ParsePorts ignores that entry.
const TCPSuffix = "/tcp"

// ParseTCPPorts is like ParsePorts for the entries with TCPSuffix.
func ParseTCPPorts(value string) (ports []int32) {
	for word := range strings.SplitSeq(value, ",") {
		if number, found := strings.CutSuffix(word, TCPSuffix); found {
			ports = append(ports, ParsePorts(number)...)
		}
	}
	return ports
}

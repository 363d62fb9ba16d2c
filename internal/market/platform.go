package market

import (
	"cmp"
	"fmt"
	"regexp"

	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// AnyIsolation is the isolation of an rfp that requires none.
const AnyIsolation = "any"

// IsolationProcess is the isolation of a guest that shares the network of its host, and cannot run containers.
const IsolationProcess = "process"

// platformWord matches the values that may appear in a status or on a terminal.
var platformWord = regexp.MustCompile(`^[a-z0-9_-]{1,32}$`)

// PlatformOf returns the platform in a bid or an offered image. A malformed value counts as unknown.
func PlatformOf(architecture, isolation *string) v1alpha1.GuestPlatform {
	return v1alpha1.GuestPlatform{Architecture: platformWord.FindString(ptr.Deref(architecture, "")), Isolation: platformWord.FindString(ptr.Deref(isolation, ""))}
}

// UnmetPlatform returns why a platform does not meet a request, or "". An unknown value meets no requirement.
func UnmetPlatform(rfp *socialweb.MarketRfp, p v1alpha1.GuestPlatform) string {
	required := PlatformOf(rfp.Architecture, rfp.Isolation)
	switch {
	case required.Architecture != "" && required.Architecture != p.Architecture:
		return fmt.Sprintf("its architecture is %s, and the contract requires %s", cmp.Or(p.Architecture, "unknown"), required.Architecture)
	case required.Isolation != "" && required.Isolation != AnyIsolation && required.Isolation != p.Isolation:
		return fmt.Sprintf("its isolation is %s, and the contract requires %s", cmp.Or(p.Isolation, "unknown"), required.Isolation)
	}
	return ""
}

package hosting

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// legacyReporter derives an entry of status.reportedBy from a condition that an earlier release has set.
func legacyReporter(c *metav1.Condition) string {
	rest, named := strings.CutPrefix(c.Message, "on host ")
	if !named {
		return ""
	}
	host, _, _ := strings.Cut(rest, ", ")
	return host
}

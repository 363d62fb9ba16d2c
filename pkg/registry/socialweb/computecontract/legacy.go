package computecontract

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// legacyKeepsRunning reads status.userDataKeepsRunning from the condition Configured, for the
// requesters of earlier releases.
func legacyKeepsRunning(configured *metav1.Condition) bool {
	return configured.Message == "the user data is still running after 10 minutes"
}

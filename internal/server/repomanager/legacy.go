package repomanager

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// legacySwapMatchesLexicon derives status.swapMatchesLexicon from the condition SwapSupported of an earlier release.
func legacySwapMatchesLexicon(c *metav1.Condition) bool {
	return c.Message == "also where no record must exist" || c.Message == "the PDS enforces swapRecord, including when a record is created"
}

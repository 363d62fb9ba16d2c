package v1alpha1

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// LabelValue converts an object name to a value for LabelName, LabelContract or LabelCollection. A
// name longer than 63 bytes is truncated and ends with 12 hex digits of its SHA-256 hash.
func LabelValue(name string) string {
	const hashLen = 12
	if len(name) <= validation.LabelValueMaxLength {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return strings.TrimRight(name[:validation.LabelValueMaxLength-1-hashLen], "-.") + "-" + hex.EncodeToString(sum[:])[:hashLen]
}

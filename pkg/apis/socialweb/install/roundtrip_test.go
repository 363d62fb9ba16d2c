package install

import (
	"testing"

	"k8s.io/apimachinery/pkg/api/apitesting/roundtrip"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/fuzzer"
)

// TestRoundTrip checks that random internal objects are unchanged by a round trip through JSON,
// YAML and CBOR in every version.
func TestRoundTrip(t *testing.T) {
	roundtrip.RoundTripTestForAPIGroup(t, Install, fuzzer.Funcs)
}

// Package fuzzer fills objects of hosting.socialweb.computer with random values for the
// round trip tests of their conversions.
package fuzzer

import (
	runtimeserializer "k8s.io/apimachinery/pkg/runtime/serializer"
	"sigs.k8s.io/randfill"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting"
)

// Funcs returns the fuzzer functions of this API group. If a field has a default, they never leave
// it at its zero value. Otherwise a round trip would apply the default and change the object.
var Funcs = func(runtimeserializer.CodecFactory) []any {
	orElse := func(value **int32, fallback int32) {
		if *value == nil {
			*value = &fallback
		}
	}
	return []any{
		func(w *hosting.Workload, c randfill.Continue) {
			c.FillNoCustom(w)
			orElse(&w.Replicas, 1)
		},
		func(s *hosting.ComputeOfferSpec, c randfill.Continue) {
			c.FillNoCustom(s)
			orElse(&s.GuestsPerRequester, 10)
			orElse(&s.KeepUnreachableSeconds, 2592000)
			orElse(&s.KeepEndedSeconds, 86400)
		},
	}
}

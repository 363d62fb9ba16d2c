// Package fuzzer fills objects of socialweb.computer with random values for the
// round trip tests of their conversions.
package fuzzer

import (
	runtimeserializer "k8s.io/apimachinery/pkg/runtime/serializer"
	"sigs.k8s.io/randfill"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// Funcs returns the fuzzer functions of this API group. If a field has a default, they never leave
// it at its zero value. Otherwise a round trip would apply the default and change the object.
var Funcs = func(runtimeserializer.CodecFactory) []any {
	return []any{
		func(s *socialweb.Contract, c randfill.Continue) {
			c.FillNoCustom(s)
			if s.State == "" {
				s.State = socialweb.ContractStaged
			}
		},
		func(s *socialweb.Route, c randfill.Continue) {
			c.FillNoCustom(s)
			if s.Access == "" {
				s.Access = socialweb.RoutePrivate
			}
		},
		func(s *[]socialweb.EventSourceReference, c randfill.Continue) { // JSON has no pointer to a nil list.
			*s = make([]socialweb.EventSourceReference, c.Intn(3))
			for i := range *s {
				c.Fill(&(*s)[i])
			}
		},
		func(s *socialweb.RecordBinding, c randfill.Continue) {
			c.FillNoCustom(s)
			if s.DeletionPolicy == "" {
				s.DeletionPolicy = socialweb.DeletionDelete
			}
		},
		func(s *socialweb.EphemeralInfraSpec, c randfill.Continue) {
			c.FillNoCustom(s)
			if s.TTLSeconds == nil {
				ttl := int32(3600)
				s.TTLSeconds = &ttl
			}
			if s.EndWhen == "" {
				s.EndWhen = socialweb.EndComplete
			}
		},
		func(s *socialweb.InfraCollectionSpec, c randfill.Continue) {
			c.FillNoCustom(s)
			if s.MaxItems == nil {
				n := int32(1000)
				s.MaxItems = &n
			}
		},
		func(s *socialweb.AtprotoRepoSpec, c randfill.Continue) {
			c.FillNoCustom(s)
			if s.Access == "" {
				s.Access = socialweb.AccessReadWrite
			}
			if s.EventSource == "" {
				s.EventSource = socialweb.EventSourceAuto
			}
			if s.StaleReads == "" {
				s.StaleReads = socialweb.StaleReadsDeny
			}
		},
	}
}

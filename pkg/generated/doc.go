// Package generated contains the output of hack/update-codegen.sh: clientsets, listers, informers,
// apply configurations and OpenAPI definitions. Do not edit its subpackages by hand.
package generated

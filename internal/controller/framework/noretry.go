package framework

import (
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
)

// noRetry is a client that returns an error immediately if a response has a Retry-After header. By
// default, client-go sleeps and retries ten times, so one rate-limited account could occupy every
// worker.
type noRetry struct{ rest.Interface }

// Verb implements rest.Interface.
func (c noRetry) Verb(verb string) *rest.Request { return c.Interface.Verb(verb).MaxRetries(0) }

// Get implements rest.Interface.
func (c noRetry) Get() *rest.Request { return c.Interface.Get().MaxRetries(0) }

// Post implements rest.Interface.
func (c noRetry) Post() *rest.Request { return c.Interface.Post().MaxRetries(0) }

// Put implements rest.Interface.
func (c noRetry) Put() *rest.Request { return c.Interface.Put().MaxRetries(0) }

// Patch implements rest.Interface.
func (c noRetry) Patch(t types.PatchType) *rest.Request { return c.Interface.Patch(t).MaxRetries(0) }

// Delete implements rest.Interface.
func (c noRetry) Delete() *rest.Request { return c.Interface.Delete().MaxRetries(0) }

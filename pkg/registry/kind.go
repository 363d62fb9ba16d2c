package registry

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/registry/rest"
)

// Kind contains the settings and functions that are specific to one API kind. All kinds share one
// strategy, which calls these functions. The functions receive only objects of that kind.
type Kind struct {
	// Resource and Singular are the group-qualified plural and singular resource names.
	Resource, Singular schema.GroupResource
	// ShortNames are the abbreviations that kubectl accepts.
	ShortNames []string
	// Categories lists the kubectl categories that the kind belongs to.
	Categories []string
	// Version is the served API version, in which managed fields are tracked.
	Version schema.GroupVersion
	// BuiltFromRecords is true if the storage can build an object from its record, without managed fields.
	BuiltFromRecords bool

	// New and NewList return an empty object and an empty list.
	New, NewList func() runtime.Object
	// Spec returns a pointer to the object's spec, for comparison.
	Spec func(obj runtime.Object) any
	// SetSpec copies the spec from one object to another.
	SetSpec func(to, from runtime.Object)
	// SetStatus copies the status from one object to another. If from is nil, it clears the status.
	SetStatus func(to, from runtime.Object)
	// KeepStatus copies the status fields that clients cannot write. It may be nil.
	KeepStatus func(to, from runtime.Object)

	// Fields adds the kind's own selectable fields to a set. It may be nil.
	Fields func(obj runtime.Object, to map[string]string)

	// BeginStatus sets the initial status of a new object. It may be nil.
	BeginStatus func(obj runtime.Object)
	// CompleteStatus fills in derived fields that a status update omits. It may be nil.
	CompleteStatus func(obj, old runtime.Object)

	// Conditions returns a pointer to the object's conditions. The function is nil if no controller
	// reconciles the kind. If it is not nil, new objects get the condition Reconciling.
	Conditions func(obj runtime.Object) *[]metav1.Condition
	// ObserveSpec is called when the spec changes. If no controller will process the new spec,
	// ObserveSpec marks the spec as observed and returns true. ObserveSpec may be nil.
	ObserveSpec func(obj runtime.Object) bool
	// Complete fills in fields that a create or update omits. old is nil for a create. Complete may
	// be nil.
	Complete func(ctx context.Context, obj, old runtime.Object)

	// Validate checks a new object. ValidateUpdate and ValidateStatusUpdate check an update.
	Validate                             func(obj runtime.Object) field.ErrorList
	ValidateUpdate, ValidateStatusUpdate func(obj, old runtime.Object) field.ErrorList
	// Canonicalize changes a valid object before it is stored. It may be nil.
	Canonicalize func(obj runtime.Object)
	// Admit checks that the user is allowed to make a create or update request. It may store the
	// decision in the object's status. To reject the request, it returns an API status error. It is
	// not called for status updates. The argument "old" is nil for a create request. If Admit is
	// nil, all requests are admitted.
	Admit func(ctx context.Context, obj, old runtime.Object) error
	// Warnings returns the API warnings for a create or update. old is nil for a create. Warnings
	// may be nil.
	Warnings func(obj, old runtime.Object) []string
	// ChangeWarnings returns warnings that are too costly to compute for the parts that a write leaves
	// unchanged. For a create, old is an empty object. ChangeWarnings may be nil.
	ChangeWarnings func(obj, old runtime.Object) []string

	// Created returns the API warnings for a successful create request. Its arguments are the
	// object that the client sent and the object that was stored. Created may be nil.
	Created func(sent, is runtime.Object) []string

	// EndedGuests returns a warning for each guest that is ended by an update or a deletion. It is
	// also called for dry runs. EndedGuests may be nil.
	EndedGuests func(ctx context.Context, change Change) []string

	// BeforeUpdate is called just before a valid update of the object or its status is stored. An error
	// cancels the update. It is not called for dry runs, and it may be nil.
	BeforeUpdate rest.ValidateObjectUpdateFunc

	// Finalizers are added to every new object.
	Finalizers []string

	// Columns defines the kind's table output.
	Columns Columns
}

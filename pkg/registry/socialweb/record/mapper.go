package record

import (
	"errors"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/lexicons"
	"socialweb.computer/infra-apiserver/internal/atproto/recordmap"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	schemas "socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/validation"
)

// Infra maps the kind Infra to the collection computer.socialweb.infra.
func Infra() recordmap.Mapper {
	return mapper{
		collection: schemas.Infra,
		new:        func() runtime.Object { return &v1alpha1.Infra{} },
		parts: func(obj runtime.Object) parts {
			o := obj.(*v1alpha1.Infra)
			return parts{meta: &o.ObjectMeta, spec: &o.Spec, status: &o.Status}
		},
	}
}

// EphemeralInfra maps the kind EphemeralInfra to the collection
// computer.socialweb.ephemeralInfra.
func EphemeralInfra() recordmap.Mapper {
	return mapper{
		collection: schemas.EphemeralInfra,
		new:        func() runtime.Object { return &v1alpha1.EphemeralInfra{} },
		parts: func(obj runtime.Object) parts {
			o := obj.(*v1alpha1.EphemeralInfra)
			return parts{
				meta: &o.ObjectMeta, spec: &o.Spec.InfraSpec, status: &o.Status.InfraStatus,
				ephemeral: &o.Spec, ephemeralStatus: &o.Status,
			}
		},
	}
}

// parts contains pointers into an object. The last two fields are nil for an Infra.
type parts struct {
	meta            *metav1.ObjectMeta
	spec            *v1alpha1.InfraSpec
	status          *v1alpha1.InfraStatus
	ephemeral       *v1alpha1.EphemeralInfraSpec
	ephemeralStatus *v1alpha1.EphemeralInfraStatus
}

type mapper struct {
	collection string
	new        func() runtime.Object
	parts      func(runtime.Object) parts
}

var _ recordmap.Mapper = mapper{}

// Collection implements recordmap.Mapper.
func (m mapper) Collection() string { return m.collection }

// New implements recordmap.Mapper.
func (m mapper) New() runtime.Object { return m.new() }

// ManagesGeneration implements recordmap.Mapper.
func (m mapper) ManagesGeneration() bool { return true }

// Declaration implements recordmap.Mapper.
func (m mapper) Declaration(obj runtime.Object) (map[string]any, error) {
	return declaration(m.parts(obj), nil), nil
}

// Encode implements recordmap.Mapper. It returns atproto.ErrInvalidRecord unless the record is
// valid for at least one of two lexicons. One is this project's lexicon. The other is published by
// the owner of the socialweb.computer domain.
func (m mapper) Encode(obj runtime.Object, rest map[string]any) (map[string]any, error) {
	p, r := m.parts(obj), readRemainder(rest)
	out := declaration(p, r.contracts)
	for k, v := range r.fields {
		out[k] = v
	}
	out["$type"] = m.collection
	if _, ok := out["createdAt"]; !ok && !p.meta.CreationTimestamp.IsZero() {
		out["createdAt"] = formatTime(p.meta.CreationTimestamp)
	}
	if status := encodeStatus(p); len(status) > 0 {
		out["status"] = status
	}
	if err := lexicons.ValidateAs(m.collection, withStringPolicyArgs(out)); err != nil {
		return nil, fmt.Errorf("%w: %w", atproto.ErrInvalidRecord, err)
	}
	if errs := validation.ValidateOwnerLimits(p.spec); r.dialect == dialectOwner && len(errs) > 0 {
		return nil, fmt.Errorf("%w: %w", atproto.ErrInvalidRecord, errs.ToAggregate())
	}
	r.restore(out)
	return withStringPolicyArgs(out), nil
}

// Decode implements recordmap.Mapper.
func (m mapper) Decode(record map[string]any, obj runtime.Object) (map[string]any, error) {
	if index, _ := record["index"].(map[string]any); m.collection == schemas.Infra && index["updatedAt"] != nil {
		return nil, &recordmap.InvalidRecordError{Field: "index", Reason: "a record with an index is not a deployment"}
	}
	if list, _ := record["contracts"].([]any); len(list) > validation.MaxContracts {
		return nil, invalid(field.ErrorList{field.TooMany(field.NewPath("contracts"), len(list), validation.MaxContracts)})
	}
	clean := withoutNulls(record)
	dialect := dialectOf(clean)
	delete(clean, "status") // The server owns the status, and overwrites another client's value.
	p := m.parts(obj)
	original := normalize(clean)
	d, faults := decodeDeclaration(clean, p.ephemeral != nil)
	if err := lexicons.ValidateAs(m.collection, withStringPolicyArgs(clean)); err != nil {
		var broken *lexicons.InvalidError
		if !errors.As(err, &broken) {
			return nil, err
		}
		faults = mergeFaults(shapeFaults(m.collection, clean), faults)
		if len(faults) == 0 { // Only the lexicon validator detected this error.
			return nil, &recordmap.InvalidRecordError{Field: printable.Line(broken.Field), Reason: printable.Line(broken.Reason)}
		}
	}
	if len(faults) > 0 {
		return nil, invalid(faults)
	}
	keepByteOrderMarks(d.Contracts, p.spec.Contracts)
	p.spec.Description, p.spec.Contracts = d.Description, d.Contracts
	if p.ephemeral != nil {
		p.ephemeral.TTLSeconds, p.ephemeral.EndWhen = d.TTLSeconds, d.EndWhen
		p.ephemeral.TTLSecondsAfterFinished = d.TTLSecondsAfterFinished
	}
	markEnded(record, p)
	if p.ephemeral != nil {
		ExtendDeadline(p.meta, p.ephemeral, p.ephemeralStatus)
	}
	r := remainderOf(clean, p.ephemeral != nil)
	r.original, r.endedStatus, r.dialect = original, endedStatus(record), dialect
	return r.value(), nil
}

// FirstSight implements recordmap.Mapper. It sets the first deadline. If this server has published a
// status in the record, the deadline comes from that status. Otherwise it is computed from the
// creation time. The API never creates a record that has already expired. If a record has expired
// before it is first seen, another client must therefore have written it.
func (m mapper) FirstSight(obj runtime.Object, s recordmap.Sight) {
	p := m.parts(obj)
	if p.spec.Record == nil && p.spec.Private == nil && s.Record == nil {
		metav1.SetMetaDataAnnotation(p.meta, model.AnnotationNoDefaultRepo, "true")
	}
	if s.AbsentAt != nil {
		p.status.RequestedSince = nil
		trackRequests(p, *s.AbsentAt)
	}
	if s.Ours {
		decodeStatus(s.Record, p)
	}
	markEnded(s.Record, p)
	if p.ephemeral == nil || s.Late && p.ephemeralStatus.ExpiresAt != nil {
		return
	}
	setDeadline(p, s.Now)
	at := p.ephemeralStatus.ExpiresAt
	if s.Record != nil && at != nil && !s.First.IsZero() && !at.After(s.First) {
		meta.SetStatusCondition(&p.status.Conditions, metav1.Condition{
			Type: v1alpha1.ConditionExpiredAtFirstSight, Status: metav1.ConditionTrue, Reason: v1alpha1.ReasonExpired,
			Message:            fmt.Sprintf("the deployment expired at %s and was first seen at %s: it is served but never runs", formatTime(*at), formatTime(metav1.NewTime(s.First))),
			LastTransitionTime: metav1.NewTime(s.Now.Truncate(time.Second)),
		})
	}
}

// Conditions implements recordmap.Mapper.
func (m mapper) Conditions(obj runtime.Object) *[]metav1.Condition {
	return &m.parts(obj).status.Conditions
}

// Binding implements recordmap.Mapper.
func (m mapper) Binding(obj runtime.Object) recordmap.Binding {
	spec := m.parts(obj).spec
	b := spec.Record
	if b == nil {
		return recordmap.Binding{Private: ptr.Deref(spec.Private, false)}
	}
	return recordmap.Binding{RepoName: b.RepoRef.Name, URI: b.URI, Retain: b.DeletionPolicy == v1alpha1.DeletionRetain}
}

// SetBinding implements recordmap.Mapper.
func (m mapper) SetBinding(obj runtime.Object, b recordmap.Binding) {
	spec := m.parts(obj).spec
	if b.RepoName == "" {
		if spec.Record, spec.Private = nil, nil; b.Private {
			spec.Private = new(true)
		}
		return
	}
	if spec.Private != nil { // Binding a private object is the choice to publish.
		spec.Private = new(false)
	}
	policy := v1alpha1.DeletionDelete
	if b.Retain {
		policy = v1alpha1.DeletionRetain
	}
	record := ptr.Deref(spec.Record, v1alpha1.RecordBinding{}) // The storage does not know the other fields.
	record.RepoRef.Name, record.URI, record.DeletionPolicy = b.RepoName, b.URI, policy
	spec.Record = &record
}

// RecordStatus implements recordmap.Mapper.
func (m mapper) RecordStatus(obj runtime.Object) *recordmap.RecordStatus {
	r := m.parts(obj).status.Record
	if r == nil {
		return nil
	}
	out := &recordmap.RecordStatus{
		URI: r.URI, CID: r.CID, Rev: r.Rev, DeclarationHash: r.DeclarationHash, Direction: recordmap.Direction(r.Direction),
	}
	if r.SyncedAt != nil {
		out.SyncedAt = *r.SyncedAt
	}
	return out
}

// SetRecordStatus implements recordmap.Mapper.
func (m mapper) SetRecordStatus(obj runtime.Object, r *recordmap.RecordStatus) {
	status := m.parts(obj).status
	if r == nil {
		status.Record, status.RequestedSince = nil, nil
		return
	}
	if status.Record != nil {
		trackRequests(m.parts(obj), status.Record.Rev)
	} else {
		trackRequests(m.parts(obj), r.Rev)
	}
	at, was := r.SyncedAt, ptr.Deref(status.Record, v1alpha1.RecordStatus{})
	status.Record = &v1alpha1.RecordStatus{
		URI: r.URI, CID: r.CID, Rev: r.Rev, DeclarationHash: r.DeclarationHash,
		Direction: v1alpha1.SyncDirection(r.Direction), SyncedAt: &at, LastExternalEdit: was.LastExternalEdit,
	}
	// A write reaches the record before it is stored, so only a problem of the record makes the two differ.
	hold := ptr.Deref(meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionOnHold), metav1.Condition{})
	held := hold.Status == metav1.ConditionTrue && hold.Reason != v1alpha1.ReasonUnknownGuest
	if r.CID != "" && !held && !meta.IsStatusConditionFalse(status.Conditions, v1alpha1.ConditionRecordValid) {
		status.Record.SyncedGeneration = m.parts(obj).meta.Generation
	}
}

package main

import (
	"embed"
	"maps"

	"github.com/bluesky-social/indigo/atproto/lexicon"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/atproto/recordmap"
	"socialweb.computer/infra-apiserver/internal/util/kstatus"
)

// collection is the NSID of the lexicon.
const collection = "com.example.note"

//go:embed com.example.note.json
var lexiconFiles embed.FS

// mapper converts between Notes and their records. It is all that the storage knows about the kind.
// See [recordmap.Mapper] for the meaning of each method.
type mapper struct{ lexicons *lexicon.BaseCatalog }

func newMapper() (mapper, error) {
	catalog := lexicon.NewBaseCatalog()
	err := catalog.LoadEmbedFS(lexiconFiles)
	return mapper{catalog}, err
}

func (mapper) Collection() string { return collection }

func (mapper) New() runtime.Object { return &Note{} }

func (mapper) Declaration(obj runtime.Object) (map[string]any, error) {
	return map[string]any{"text": obj.(*Note).Spec.Text}, nil
}

// Encode keeps the remainder, so that kubectl never removes a field that another client has added.
func (m mapper) Encode(obj runtime.Object, remainder map[string]any) (map[string]any, error) {
	declaration, err := m.Declaration(obj)
	if err != nil {
		return nil, err
	}
	record := map[string]any{"$type": collection}
	maps.Copy(record, remainder)
	maps.Copy(record, declaration)
	return record, lexicon.ValidateRecord(m.lexicons, record, collection, 0)
}

func (m mapper) Decode(record map[string]any, obj runtime.Object) (map[string]any, error) {
	if err := lexicon.ValidateRecord(m.lexicons, record, collection, 0); err != nil {
		return nil, &recordmap.InvalidRecordError{Reason: err.Error()}
	}
	obj.(*Note).Spec.Text = record["text"].(string)
	remainder := maps.Clone(record)
	delete(remainder, "$type")
	delete(remainder, "text")
	return remainder, nil
}

// FirstSight removes the condition with which a new object waits for its controller, because a Note has none.
func (m mapper) FirstSight(obj runtime.Object, _ recordmap.Sight) {
	meta.RemoveStatusCondition(m.Conditions(obj), kstatus.ConditionReconciling)
}

// Binding puts every Note into the one repository.
func (mapper) Binding(runtime.Object) recordmap.Binding {
	return recordmap.Binding{RepoName: repoName}
}

func (mapper) SetBinding(runtime.Object, recordmap.Binding) {}

// RecordStatus reports InSync, because a Note has no status that must be written to its record.
func (mapper) RecordStatus(obj runtime.Object) *recordmap.RecordStatus {
	status := obj.(*Note).Status
	return &recordmap.RecordStatus{URI: status.URI, CID: status.CID, Direction: recordmap.InSync}
}

func (mapper) SetRecordStatus(obj runtime.Object, record *recordmap.RecordStatus) {
	if record == nil {
		record = &recordmap.RecordStatus{}
	}
	status := &obj.(*Note).Status
	status.URI, status.CID = record.URI, record.CID
}

func (mapper) Conditions(obj runtime.Object) *[]metav1.Condition {
	return &obj.(*Note).Status.Conditions
}

func (mapper) ManagesGeneration() bool { return true }

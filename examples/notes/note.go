package main

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// Note is a short text that is stored as the record com.example.note/NAME.
type Note struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec   NoteSpec   `json:"spec"`
	Status NoteStatus `json:"status,omitzero"`
}

// NoteSpec is the part of a Note that is in its record.
type NoteSpec struct {
	Text string `json:"text"`
}

// NoteStatus is written by the storage.
type NoteStatus struct {
	// URI and CID identify the version of the record that the Note shows.
	URI string `json:"uri,omitempty"`
	CID string `json:"cid,omitempty"`
	// Conditions has RecordValid, which is False while the record violates the lexicon.
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// NoteList is a list of Notes.
type NoteList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`

	Items []Note `json:"items"`
}

// DeepCopyObject implements runtime.Object.
func (n *Note) DeepCopyObject() runtime.Object {
	copied := *n
	copied.ObjectMeta = *n.ObjectMeta.DeepCopy()
	copied.Status.Conditions = slices.Clone(n.Status.Conditions)
	return &copied
}

// DeepCopyObject implements runtime.Object.
func (l *NoteList) DeepCopyObject() runtime.Object {
	copied := *l
	copied.ListMeta = *l.ListMeta.DeepCopy()
	copied.Items = slices.Clone(l.Items)
	for i := range l.Items {
		copied.Items[i] = *l.Items[i].DeepCopyObject().(*Note)
	}
	return &copied
}

// OpenAPIModelName names the definition of a Note in the OpenAPI document.
func (Note) OpenAPIModelName() string { return "com.example.v1.Note" }

// OpenAPIModelName names the definition of a NoteList in the OpenAPI document.
func (NoteList) OpenAPIModelName() string { return "com.example.v1.NoteList" }

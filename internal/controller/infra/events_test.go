package infra

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The recorder merges Events that have the same object reference. To prevent merging, the reference
// has a different field path for each contract. Each contract must get its own Event, even if
// several contracts change together.
func TestEventsOfContractsDiffer(t *testing.T) {
	for kind, d := range map[string]*lifecycle.Deployment{
		"Infra":          lifecycle.FromInfra(&v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "u"}}),
		"EphemeralInfra": lifecycle.FromEphemeralInfra(&v1alpha1.EphemeralInfra{ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "u"}}),
	} {
		for contract, field := range map[string]string{"": "", "front": "spec.contracts{front}"} {
			ref, ok := regarding(d, contract).(*corev1.ObjectReference)
			if !ok || ref.Kind != kind || ref.Name != "web" || ref.UID != "u" || ref.FieldPath != field {
				t.Errorf("%s %q: reference = %+v, want field path %q", kind, contract, ref, field)
			}
		}
	}
}

// An Event's note has a size limit. The status message of a ComputeContract can be long enough to
// fill the whole note. Such a message is truncated to leave room for the record's URI.
func TestNote(t *testing.T) {
	const uri = "at://did:web:a.example/computer.socialweb.infra/web"
	for _, c := range []struct {
		change phaseChange
		uri    string
		want   string
	}{
		{phaseChange{"web", "Requesting", "Deployed", ""}, uri, "contract web is Deployed, was Requesting (" + uri + ")"},
		{phaseChange{"", "", "Staged", ""}, "", "deployment is Staged"},
		{phaseChange{"web", "", "Failed", "no bids"}, "", "contract web is Failed: no bids"},
	} {
		if got := c.change.note(c.uri); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
	for n := range 4 {
		got := phaseChange{"web" + strings.Repeat("b", n), "", "Failed", strings.Repeat("é", 512)}.note(uri)
		if len(got) > maxNote || len(got) < maxNote-1 || !strings.HasSuffix(got, "é ("+uri+")") {
			t.Errorf("note has %d bytes, want the maximum length and the URI at the end: %q", len(got), got)
		}
	}
	if got := (phaseChange{"web", "", "Failed", "m"}).note("at://" + strings.Repeat("a", 2000)); len(got) != maxNote {
		t.Errorf("note has %d bytes, want %d", len(got), maxNote)
	}
}

package lifecycle

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestScriptOfAGuestIsPublishedOnlyIfARecordHasHadIt(t *testing.T) {
	for published, script := range map[bool]string{true: "#!/bin/sh\nold", false: "#!/bin/sh\nnew"} {
		w := &dataWorld{t: t, d: infra(v1alpha1.ContractRequested), now: now}
		w.contract().UserData = "#!/bin/sh\nold"
		w.settle()
		w.place(w.guests[0], hostA)
		require.False(t, compute.ScriptsPublished(w.guests[0], false))

		w.contract().UserData, w.d.Status.Record = script, &v1alpha1.RecordStatus{URI: "at://did:web:alice.example.com/computer.socialweb.infra/web"}
		w.settle()
		w.contract().UserData = "#!/bin/sh\nlater"
		w.settle()
		require.Equal(t, published, compute.ScriptsPublished(w.guests[0], true))
	}
}

func TestGuestThatEndsFirstLeavesWhetherItsScriptsWerePublished(t *testing.T) {
	for published, record := range map[bool]string{true: "at://did:web:alice.example.com/computer.socialweb.infra/web", false: ""} {
		w, old, next := blockedByFullHost(t)
		old.Annotations[v1alpha1.AnnotationRecord] = record
		w.fenceForStopFirst(old, next)
		old.Status.Data.Verified = true
		w.settle()
		require.Equal(t, published, w.d.Status.Data[0].Previous.ScriptsPublished)
	}
}

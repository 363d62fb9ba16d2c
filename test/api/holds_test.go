package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	hostDID  = "did:web:host.example.com"
	anyCID   = "bafyreicmigq7g53ufukbqczd7vgyl2cc53dypuhuldeb2jscjdolgcwhju"
	heldSpec = `"contracts":[{"name":"vm","state":"Requested"}]`
)

func (s *server) merge(t *testing.T, path, body string) response {
	t.Helper()
	return s.must(t, request{method: http.MethodPatch, kind: mergePatch, path: path, body: body})
}

// withGuest creates a deployment with a contract named "vm", and returns the deployment's API path.
// It then simulates the controllers, by making the writes that give the contract a guest. The
// ComputeContract is named NAME-vm, and the award is named NAME-vm-1.
func (e *env) withGuest(t *testing.T, kind, name, spec string) string {
	t.Helper()
	list := groupPath + "/" + strings.ToLower(kind) + "s"
	created := decode[v1alpha1.Infra](t, e.must(t, request{method: http.MethodPost, path: list, body: fmt.Sprintf(
		`{"apiVersion":"socialweb.computer/v1alpha1","kind":%q,"metadata":{"name":%q,"finalizers":[%q]},"spec":{%s}}`, kind, name, v1alpha1.FinalizerRelease, spec)}).body)
	subject := v1alpha1.AwardSubject{Contract: "digest"}
	if r := created.Status.Record; r != nil {
		subject = v1alpha1.AwardSubject{Record: r.URI, Contract: "vm", Rev: r.Rev}
	}
	c := e.createRequesting(t, name+"-vm")
	c.Status.Phase, c.Status.Winner, c.Status.Attempt.Subject = v1alpha1.ComputeHeld, hostDID, &subject
	c.Status.KeepSeconds = new(int32(86400))
	c.Status.Receipt = &v1alpha1.ContractReceipt{URI: "at://" + hostDID + "/" + lexicons.MarketReceipt + "/r"}
	e.must(t, request{method: http.MethodPut, path: contractsPath + "/" + c.Name + "/status", body: c})
	e.merge(t, contractsPath+"/"+c.Name, encode(t, map[string]any{"metadata": map[string]any{
		"labels":          map[string]string{v1alpha1.LabelContract: "vm"},
		"ownerReferences": []any{metav1.NewControllerRef(&created, v1alpha1.SchemeGroupVersion.WithKind(kind))},
	}}))
	e.account.putIn(t, lexicons.MarketAward, c.Name+"-1", record{
		"$type": lexicons.MarketAward, "rfp": c.Status.Attempt.RFP, "holder": e.repo.UID, "createdAt": "2026-01-01T00:00:00Z", "subject": subject,
		"bid": v1alpha1.RecordReference{URI: "at://" + hostDID + "/" + lexicons.MarketBid + "/b", CID: anyCID},
	})
	e.merge(t, list+"/"+name+"/status", fmt.Sprintf(`{"status":{"contracts":[{"name":"vm","phase":"Deployed","winner":%q}],`+
		`"requests":[{"contract":"vm","computeContract":%q,"uid":%q}],"guests":[{"contract":"vm","award":"%[2]s-1","keepSeconds":86400}]}}`, hostDID, c.Name, c.UID))
	return list + "/" + name
}

// requireHold checks that an Infra still requests its guest, and is on hold for the given reason.
func (e *env) requireHold(t *testing.T, name, reason string) {
	t.Helper()
	got := e.infra(t, name)
	require.Equal(t, reason, condition(got, v1alpha1.ConditionOnHold).Reason, name)
	require.Nil(t, got.DeletionTimestamp, name)
	require.Equal(t, []v1alpha1.Contract{{Name: "vm", State: v1alpha1.ContractRequested}}, got.Spec.Contracts, name)
}

func resumeWith(choice string) string {
	return fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}}}`, v1alpha1.AnnotationResume, choice)
}

func TestObserveOnlyHoldsChangesToRecords(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	edits := map[string][]any{
		"deleted": nil, "emptied": {},
		"released":    {map[string]any{"name": "vm", "state": "released"}},
		"reimaged":    {map[string]any{"name": "vm", "state": "requested", "replace": "onChange", "image": "other"}},
		"powered-off": {map[string]any{"name": "vm", "state": "requested", "powerState": "stopped"}},
	}
	for name := range edits {
		e.withGuest(t, "Infra", name, heldSpec)
	}
	own := e.withGuest(t, "Infra", "own", heldSpec)
	e.create(t, newInfra("idle", "before"))
	e.merge(t, groupPath+"/atprotorepos/"+repoName, `{"spec":{"execution":"ObserveOnly"}}`)
	for name, contracts := range edits {
		if contracts == nil {
			e.account.remove(t, name)
		} else {
			e.account.put(t, name, record{"$type": infraCollection, "contracts": contracts})
		}
		e.requireHold(t, name, v1alpha1.ReasonChangedWhileObserveOnly)
	}
	e.account.put(t, "idle", infraRecord("after"))
	require.Equal(t, "after", e.infra(t, "idle").Spec.Description, "a deployment without guests follows its record")
	e.merge(t, own, `{"spec":{"description":"edited through the API"}}`)
	e.requireHold(t, "own", "")

	e.merge(t, groupPath+"/atprotorepos/"+repoName, `{"spec":{"execution":"Follow"}}`)
	for name := range edits {
		e.requireHold(t, name, v1alpha1.ReasonChangedWhileObserveOnly)
		e.merge(t, infras+"/"+name, resumeWith("republish"))
		e.requireHold(t, name, "")
		require.Contains(t, e.account.raw(t, name), `"state":"requested"`)
	}
	e.account.remove(t, "deleted")
	require.NotNil(t, e.infra(t, "deleted").DeletionTimestamp, "with Follow, a deletion is an instruction")
}

func TestCollectionsExecutionDecidesAboutHolds(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	e.must(t, request{method: http.MethodPost, path: collections, body: collectionManifest("c")})
	for _, name := range []string{"observed", "followed"} {
		e.merge(t, e.withGuest(t, "Infra", name, heldSpec), fmt.Sprintf(`{"metadata":{"labels":{%q:"c"}}}`, v1alpha1.LabelCollection))
	}
	e.merge(t, collections+"/c", `{"spec":{"execution":"ObserveOnly"}}`)
	e.account.remove(t, "observed")
	e.requireHold(t, "observed", v1alpha1.ReasonChangedWhileObserveOnly)

	e.merge(t, groupPath+"/atprotorepos/"+repoName, `{"spec":{"execution":"ObserveOnly"}}`)
	e.merge(t, collections+"/c", `{"spec":{"execution":"Follow"}}`)
	e.account.remove(t, "followed")
	require.NotNil(t, e.infra(t, "followed").DeletionTimestamp)
}

// In this test, a deployment's record disappears while the server is down. Either the user deleted
// the record, or the repository was restored from an older backup. A backup from before the record
// existed cannot contain a later award. If such an award is still present, the server therefore
// concludes that the user deleted the record. Otherwise, the server puts the deployment on hold.
func TestAwardThatPredatesRecordProvesNothing(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	const private, public = `{"spec":{"private":true}}`, `{"spec":{"record":{"repoRef":{"name":"main"}}}}`
	e.withGuest(t, "Infra", "public", heldSpec)
	e.merge(t, e.withGuest(t, "Infra", "published", `"private":true,`+heldSpec), public)
	again := e.withGuest(t, "Infra", "published-again", heldSpec)
	e.merge(t, again, private)
	e.merge(t, again, public)
	e.restart(t, func() {
		for _, name := range []string{"public", "published", "published-again"} {
			e.account.remove(t, name)
		}
	})
	require.NotNil(t, e.infra(t, "public").DeletionTimestamp)
	e.requireHold(t, "published", v1alpha1.ReasonRepositoryRolledBack)
	e.requireHold(t, "published-again", v1alpha1.ReasonRepositoryRolledBack)
}

func TestPrivateIsRefusedWhileGuestsRunElsewhere(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	hide := func(name string, want int) {
		t.Helper()
		for _, query := range []string{"?dryRun=All", ""} {
			got, _ := e.send(t, request{method: http.MethodPatch, kind: mergePatch, path: infras + "/" + name + query, body: `{"spec":{"private":true}}`})
			require.Equal(t, want, got.status, "%s%s: %s", name, query, got.body)
		}
		kept, _ := e.account.get(t, name)
		require.Equal(t, want == http.StatusConflict, kept != nil, "whether the record of %s is kept", name)
	}
	e.withGuest(t, "Infra", "ours", heldSpec)
	hide("ours", http.StatusOK)
	// Simulate a deployment that this installation took over from another executor. That executor
	// still manages the guest, so the deployment cannot be made private.
	e.merge(t, e.withGuest(t, "Infra", "inherited", heldSpec)+"/status", `{"status":{"requests":null}}`)
	hide("inherited", http.StatusConflict)

	e.create(t, newInfra("staged", ""))
	e.account.put(t, "requested", record{"$type": infraCollection, "contracts": []any{map[string]any{"name": "vm", "state": "requested"}}})
	e.account.putIn(t, lexicons.MarketExecutor, "self", record{"$type": lexicons.MarketExecutor, "holder": "other", "generation": 1})
	hide("requested", http.StatusConflict)
	hide("staged", http.StatusOK)
}

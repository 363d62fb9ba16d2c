package api

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// guestWarnings returns a response's warnings about guests.
func guestWarnings(t *testing.T, a response) []string {
	t.Helper()
	headers, errs := utilnet.ParseWarningHeaders(a.header.Values("Warning"))
	require.Empty(t, errs)
	var texts []string
	for _, h := range headers {
		if strings.Contains(h.Text, "guest") {
			texts = append(texts, h.Text)
		}
	}
	return texts
}

// requireWarnings sends a write twice: first as a dry run and then for real. It checks the warnings
// in both responses.
func (s *server) requireWarnings(t *testing.T, r request, want ...string) {
	t.Helper()
	dry := r
	if dry.path += "?dryRun=All"; strings.Contains(r.path, "?") {
		dry.path = r.path + "&dryRun=All"
	}
	for _, r := range []request{dry, r} {
		require.Equal(t, want, guestWarnings(t, s.must(t, r)), "%s %s %v", r.method, r.path, r.body)
	}
}

func patchOf(path, body string) request {
	return request{method: http.MethodPatch, kind: mergePatch, path: path, body: body}
}

func deletionOf(path string) request { return request{method: http.MethodDelete, path: path} }

// keptWarning returns the expected warning for a write that ends a deployment's guest. It assumes
// that withGuest created the guest.
func keptWarning(deployment string) string {
	return fmt.Sprintf(`contract "vm" of %s: the guest ends, and its host keeps the disk for 24h; to bring the guest back, run: `+
		`kubectl infra undelete %[1]s vm --award %s-vm-1`, deployment, strings.TrimPrefix(deployment, "einf/"))
}

// deletedWarning is like keptWarning, for the deletion of a whole Infra.
func deletedWarning(name string) string {
	text, _, _ := strings.Cut(keptWarning(name), " vm --award")
	return text
}

func TestWritesToDeploymentsWarnAboutEndedGuests(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	contracts := func(list string) request { return patchOf("", `{"spec":{"contracts":`+list+`}}`) }
	for name, c := range map[string]struct {
		write request
		ends  bool
	}{
		"staged":   {contracts(`[{"name":"vm","state":"Staged"}]`), true},
		"released": {contracts(`[{"name":"vm","state":"Released"}]`), true},
		"renamed":  {contracts(`[{"name":"vn","state":"Requested"}]`), true},
		"removed":  {contracts(`null`), true},
		"deleted":  {deletionOf(""), true},
		"orphaned": {deletionOf("?propagationPolicy=Orphan"), true},
		"stopped":  {contracts(`[{"name":"vm","powerState":"Stopped"}]`), false},
		"edited":   {contracts(`[{"name":"vm","image":"other"},{"name":"new"}]`), false},
		"unbound":  {patchOf("", `{"spec":{"record":null}}`), false},
		"private":  {patchOf("", `{"spec":{"private":true}}`), false},
	} {
		c.write.path = e.withGuest(t, "Infra", name, heldSpec) + c.write.path
		if !c.ends {
			e.requireWarnings(t, c.write)
			continue
		}
		want := keptWarning(name)
		if c.write.method == http.MethodDelete {
			want = deletedWarning(name)
		}
		e.requireWarnings(t, c.write, want)
		// The previous write has already begun to end the guest, so the deletion gets no warning.
		e.requireWarnings(t, deletionOf(infras+"/"+name))
	}
	e.requireWarnings(t, deletionOf(e.withGuest(t, "Infra", "retained", `"record":{"repoRef":{"name":"main"},"deletionPolicy":"Retain"},`+heldSpec)), deletedWarning("retained"))

	job := e.withGuest(t, "EphemeralInfra", "job", heldSpec)
	e.requireWarnings(t, patchOf(job, `{"spec":{"ttlSeconds":60}}`)) // The deadline does not move.
	refused := e.do(t, patchOf(job, `{"spec":{"contracts":[{"name":"Invalid"}]}}`))
	require.Equal(t, http.StatusUnprocessableEntity, refused.status)
	require.Empty(t, guestWarnings(t, refused))
	for keep, want := range map[string]string{
		"86400": keptWarning("einf/job"),
		"0":     `contract "vm" of einf/job: the guest ends, and its disk is deleted permanently`,
		"null": `contract "vm" of einf/job: the guest ends, and its host may not keep the disk; to try to bring the guest back, run: ` +
			`kubectl infra undelete einf/job vm --award job-vm-1`,
	} {
		e.merge(t, job+"/status", `{"status":{"guests":[{"contract":"vm","award":"job-vm-1","keepSeconds":`+keep+`}]}}`)
		require.Equal(t, []string{want}, guestWarnings(t, e.must(t, dryRun(deletionOf(job)))))
	}
}

func TestReplacementWarns(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	path := e.withGuest(t, "Infra", "web", heldSpec)
	replaced := []string{strings.Replace(keptWarning("web"), "ends", "is replaced", 1) + " --replace"}
	for _, step := range []struct {
		fields string
		want   []string
	}{
		{`"replace":"OnChange"`, nil},
		{`"replace":"OnChange","vmReadyTimeoutSec":60,"keepSeconds":60,"denyBidderDids":["did:web:other.example.com"]`, nil},
		{`"replace":"OnChange","denyBidderDids":["` + hostDID + `"]`, replaced},
		{`"replace":"OnChange","image":"other"`, replaced},
		{`"replace":"OnChange","image":"other","powerState":"Stopped"`, nil},
		{`"replace":"OnChange"`, nil}, // This reverts the edits.
		{`"image":"other"`, nil},
		{`"image":"other","replace":"OnChange"`, replaced},
	} {
		e.requireWarnings(t, patchOf(path, `{"spec":{"contracts":[{"name":"vm",`+step.fields+`}]}}`), step.want...)
	}
	e.merge(t, path, `{"spec":{"contracts":[{"name":"vm","replace":"OnChange"}]}}`)
	e.requireWarnings(t, patchOf(path, `{"spec":{"secrets":[{"contract":"vm","secretRef":{"name":"s","namespace":"default"}}]}}`), replaced...)
}

// In this test, a request makes an object adopt the declaration in its record. That change ends a
// guest, so the response must have a warning, although the request itself changes no contract.
func TestAcceptingARecordWarns(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	path := e.withGuest(t, "Infra", "rebound", heldSpec)
	e.merge(t, path, `{"spec":{"record":null}}`)
	e.account.put(t, "rebound", infraRecord("has another contract"))
	e.requireWarnings(t, patchOf(path, `{"spec":{"record":{"repoRef":{"name":"main"},"uri":"at://`+e.account.DID+"/"+infraCollection+`/rebound"}}}`), keptWarning("rebound"))

	for _, name := range []string{"edited", "deleted", "republished"} {
		e.withGuest(t, "Infra", name, heldSpec)
	}
	e.merge(t, groupPath+"/atprotorepos/"+repoName, `{"spec":{"execution":"ObserveOnly"}}`)
	e.account.put(t, "edited", infraRecord("has another contract"))
	e.account.remove(t, "deleted")
	e.account.remove(t, "republished")
	for _, name := range []string{"edited", "deleted"} {
		e.requireHold(t, name, v1alpha1.ReasonChangedWhileObserveOnly)
		e.requireWarnings(t, patchOf(infras+"/"+name, resumeWith("accept")), keptWarning(name))
	}
	e.requireHold(t, "republished", v1alpha1.ReasonChangedWhileObserveOnly)
	e.requireWarnings(t, patchOf(infras+"/republished", resumeWith("republish")))
}

func TestWritesToComputeContractsWarn(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	for _, name := range []string{"deleted", "released", "standalone", "orphan"} {
		e.withGuest(t, "Infra", name, heldSpec)
	}
	e.requireWarnings(t, patchOf(contractsPath+"/deleted-vm", `{"spec":{"powerState":"Stopped"}}`))
	e.requireWarnings(t, deletionOf(contractsPath+"/deleted-vm"), keptWarning("deleted"))
	e.requireWarnings(t, patchOf(contractsPath+"/released-vm", `{"spec":{"release":true}}`), keptWarning("released"))
	e.requireWarnings(t, deletionOf(contractsPath+"/released-vm"))

	e.merge(t, e.withGuest(t, "Infra", "staged", heldSpec), `{"spec":{"contracts":[{"name":"vm","state":"Staged"}]}}`)
	waitFor(t, "the controller's release of a staged contract to have no warning", func() error { // The owner is read from the cache.
		if got := guestWarnings(t, e.must(t, dryRun(patchOf(contractsPath+"/staged-vm", `{"spec":{"release":true}}`)))); got != nil {
			return fmt.Errorf("got warnings %q", got)
		}
		return nil
	})

	e.merge(t, contractsPath+"/standalone-vm", `{"metadata":{"ownerReferences":null}}`)
	e.requireWarnings(t, deletionOf(contractsPath+"?fieldSelector=metadata.name%3Dstandalone-vm"),
		`ComputeContract "standalone-vm": the guest ends, and its host keeps the disk for 24h; to bring the guest back, run: `+
			`kubectl infra undelete standalone-vm vm --award standalone-vm-1`)

	e.merge(t, contractsPath+"/orphan-vm/status", `{"status":{"phase":"Failed"}}`)
	released := e.must(t, request{method: http.MethodPost, path: groupPath + "/atprotorepos/" + repoName + "/release", body: `{"award":"orphan-vm-1"}`})
	require.Equal(t, []string{`contract "vm" of orphan: the guest ends, and its host may not keep the disk; to try to bring the guest back, run: ` +
		`kubectl infra undelete orphan vm --award orphan-vm-1`}, guestWarnings(t, released))
}

func TestCascadingDeletionsWarn(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	collection, err := e.client.InfraCollections().Create(t.Context(), &v1alpha1.InfraCollection{
		ObjectMeta: metav1.ObjectMeta{Name: "c"}, Spec: v1alpha1.InfraCollectionSpec{RepoRef: v1alpha1.RepoReference{Name: repoName}},
	}, metav1.CreateOptions{})
	require.NoError(t, err)
	e.merge(t, e.withGuest(t, "Infra", "child", heldSpec), encode(t, map[string]any{"metadata": map[string]any{
		"ownerReferences": []any{metav1.NewControllerRef(collection, v1alpha1.SchemeGroupVersion.WithKind("InfraCollection"))},
	}}))
	e.withGuest(t, "Infra", "a", heldSpec)
	e.withGuest(t, "Infra", "b", `"private":true,`+heldSpec)
	require.Empty(t, guestWarnings(t, e.must(t, deletionOf(collections+"/c?dryRun=All&propagationPolicy=Orphan"))))
	e.requireWarnings(t, deletionOf(collections+"/c"), deletedWarning("child"))
	e.requireWarnings(t, deletionOf(infras+"?fieldSelector=metadata.name!%3Dchild"), deletedWarning("a"), deletedWarning("b"))
}

// If a response has too many warnings, the generic API server truncates each of them. In this test,
// one write ends many guests, and its warnings must not be truncated.
func TestWarningsAboutManyGuestsStayComplete(t *testing.T) {
	t.Parallel()
	s := newServer(t, "")
	infra := newInfra(strings.Repeat("long", 20), "")
	infra.Spec.Contracts = nil
	var status v1alpha1.InfraStatus
	for i := range 40 {
		name := fmt.Sprint("vm", i)
		infra.Spec.Contracts = append(infra.Spec.Contracts, v1alpha1.Contract{Name: name, State: v1alpha1.ContractRequested})
		status.Contracts = append(status.Contracts, v1alpha1.ContractStatus{Name: name, Phase: v1alpha1.ContractPhaseDeployed})
		status.Requests = append(status.Requests, v1alpha1.ContractRequest{Contract: name, ComputeContract: name})
		status.Guests = append(status.Guests, v1alpha1.ContractGuest{Contract: name, Award: "key"})
	}
	s.create(t, infra)
	s.merge(t, infras+"/"+infra.Name+"/status", encode(t, map[string]any{"status": status}))
	got := guestWarnings(t, s.must(t, deletionOf(infras+"/"+infra.Name)))
	incomplete := slices.IndexFunc(got, func(text string) bool { return !strings.HasSuffix(text, "--award key") })
	require.Positive(t, incomplete)
	require.Len(t, got, incomplete+1)
	require.Contains(t, got[incomplete], "ends 40 guests in total")
}

func TestWritesWarnAboutTheExecutorsGuests(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	path := e.withGuest(t, "Infra", "web", heldSpec)
	e.merge(t, path+"/status", `{"status":{"requests":null,"guests":null}}`)
	require.Empty(t, guestWarnings(t, e.must(t, dryRun(deletionOf(path)))), "an orphan outlives its deployment")

	e.account.putIn(t, lexicons.MarketExecutor, "self", record{"$type": lexicons.MarketExecutor, "holder": "other", "generation": 1})
	e.awaitRepo(t, v1alpha1.ConditionExecutor, metav1.ConditionFalse)
	require.Equal(t, []string{`contract "vm" of web: the guest ends, and its host may not keep the disk; to try to bring the guest back, ` +
		`run this on the account's executor: kubectl infra undelete web vm`}, guestWarnings(t, e.must(t, dryRun(deletionOf(path)))))
	e.merge(t, path, `{"spec":{"record":{"deletionPolicy":"Retain"}}}`)
	e.requireWarnings(t, deletionOf(path))
}

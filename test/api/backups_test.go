package api

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

func dataIn(r record) any { return r["contracts"].([]any)[0].(map[string]any)["data"] }

// A user declares data through the API, and another client edits it in the record. Only data is
// public, and only the user's own edits are approved.
func TestDataIsPublicAndBackupsArePrivate(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	const path = infras + "/shop"
	apply := func(data, backups string) request {
		return request{method: http.MethodPatch, path: path + "?fieldManager=me", kind: applyPatch, body: `{"apiVersion":"socialweb.computer/v1alpha1","kind":"Infra",` +
			`"metadata":{"name":"shop"},"spec":{"contracts":[{"name":"db","data":{"paths":["/srv"],` + data + `}}],"backups":[` + backups + `]}}`}
	}
	agreed := func() bool {
		spec := e.infra(t, "shop").Spec
		return spec.Backups[0].Recipient == spec.Contracts[0].BackupRecipient()
	}
	require.Contains(t, e.do(t, apply(`"maxSize":"2GB"`, "")).body, "data.maxSize")
	require.Contains(t, e.do(t, apply(`"maxSize":"1e999999999"`, "")).body, "data.maxSize")
	require.Contains(t, e.do(t, apply(`"maxSize":"1Gi"`, "")).body, "add {contract: db} to spec.backups")
	const entry = `{"contract":"db","secretRef":{"name":"bucket-keys"}}`
	require.Empty(t, e.must(t, apply(`"maxSize":"2048Mi"`, entry)).header.Get("Warning"))
	require.True(t, agreed())

	e.merge(t, path+"/status", `{"status":{"phase":"Staged","data":[{"contract":"db","backups":[{"id":"0123abcd0123abcd","time":"2026-01-01T00:00:00Z"}]}]}}`)
	e.awaitSync(t)
	stored, _ := e.account.get(t, "shop")
	require.JSONEq(t, `{"paths":["/srv"],"maxSize":"2Gi"}`, encode(t, dataIn(stored)))
	repo := e.account.must(t, "com.atproto.sync.getRepo", url.Values{"did": {e.account.DID}}, nil).raw
	for _, word := range []string{"bucket-keys", "0123abcd0123abcd", "backups", "recipient"} {
		require.False(t, bytes.Contains(repo, []byte(word)), "%q is public", word)
	}

	dataIn(stored).(map[string]any)["keepDays"] = 1
	e.account.put(t, "shop", stored)
	got := e.infra(t, "shop")
	require.Equal(t, 1, got.Spec.Contracts[0].Data.Days())
	require.Len(t, got.Status.Data, 1, "an edit of the record must keep the known backups")
	require.False(t, agreed())
	e.must(t, apply(`"maxSize":"3Gi"`, entry))
	require.False(t, agreed(), "another write must not approve the edit")
	e.change(t, "shop", func(i *v1alpha1.Infra) { i.Spec.Backups[0].Recipient = i.Spec.Contracts[0].BackupRecipient() })
	require.True(t, agreed())
}

// An earlier release stored a record's data as an unknown field. Writes must keep that data until the
// user declares data, and must not bring it back later.
func TestDataStoredByAnEarlierRelease(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	e.account.put(t, "a", record{"$type": infraCollection, "contracts": []any{record{"name": "db", "state": "staged", "x-dt": record{"paths": []any{"/old"}}}}})
	e.infra(t, "a")
	e.restart(t, func() {
		e.rewriteStored(t, `"x-dt"`, func(v []byte) []byte { return bytes.ReplaceAll(v, []byte(`"x-dt"`), []byte(`"data"`)) })
	})
	for _, step := range [][2]string{
		{`"description":"new"`, `{"paths":["/old"]}`},
		{`"contracts":[{"name":"db","data":{"paths":["/new"]}}],"backups":[{"contract":"db"}]`, `{"paths":["/new"]}`},
		{`"contracts":[{"name":"db"}]`, `null`},
	} {
		e.merge(t, infras+"/a", `{"spec":{`+step[0]+`}}`)
		stored, _ := e.account.get(t, "a")
		got, err := json.Marshal(dataIn(stored))
		require.NoError(t, err)
		require.JSONEq(t, step[1], string(got), step[0])
	}
}

func TestWarningsDescribeTheFateOfData(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	contracts := func(more, data string) string {
		return `"contracts":[{"name":"vm","state":"Requested","replace":"OnChange",` + more + `"data":{` + data + `"paths":["/srv"]}}]`
	}
	path, contract := e.withGuest(t, "Infra", "db", contracts("", "")+`,"backups":[{"contract":"vm"}]`), contractsPath+"/db-vm"
	e.merge(t, contract, `{"spec":{"data":{"paths":["/srv"]},"backup":{"repository":"db/vm"},"dataRole":"Active"}}`)
	e.merge(t, contract+"/status", `{"status":{"data":{"appliedFrom":["aaaaaaaa"]}}}`)
	edit := func(more, data string) request { return patchOf(path, `{"spec":{`+contracts(more, data)+`}}`) }
	warning := func(r request) string { return strings.Join(guestWarnings(t, e.must(t, dryRun(r))), "\n") }

	require.Empty(t, warning(edit("", `"keepDays":7,`)))
	require.Empty(t, warning(edit("", `"from":"aaaaaaaa",`)), "the value was already applied")
	require.Contains(t, warning(edit("", `"from":"bbbbbbbb",`)), "is replaced (the new guest starts from backup bbbbbbbb, without later changes)")
	require.Contains(t, warning(edit("", `"from":"none",`)), "starts without data")
	require.Contains(t, warning(edit(`"image":"other",`, "")), "move to the new guest")
	for want, r := range map[string]request{deletedWarning("db"): deletionOf(path), keptWarning("db"): deletionOf(contract)} {
		require.Equal(t, strings.Replace(want, "ends,", "ends (a final backup is attempted first; backups are kept),", 1), warning(r))
	}
	e.merge(t, contract+"/status", `{"status":{"conditions":[{"type":"BackedUp","status":"False","reason":"PathMissing",`+
		`"message":"the backup lacks /srv","lastTransitionTime":"2030-01-01T00:00:00Z"}]}}`)
	for _, r := range []request{edit(`"image":"other",`, ""), deletionOf(path)} {
		require.Contains(t, warning(r), "PathMissing: the backup lacks /srv")
	}
	e.merge(t, contract, `{"metadata":{"annotations":{"`+v1alpha1.AnnotationSkipFinalBackup+`":"true"}}}`)
	require.Contains(t, warning(deletionOf(path)), "no final backup is taken")
}

// The server audits request and response bodies. It must return a password for each recovery key,
// and the audit log must contain none of them.
func TestDefaultBackupPasswords(t *testing.T) {
	t.Parallel()
	configure, events := audited(t, "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n- level: RequestResponse\n")
	s := newServerWith(t, "", configure)
	client := recovery.Client{API: s.client.RESTClient()}
	own, err := client.BackupPasswords(t.Context())
	require.NoError(t, err)
	require.Len(t, own, 1)

	// Existing repositories depend on this derivation.
	const imported = "5bc6d538885cf32edf73da3d960aa55d48c735dde00b078d357838fb8f3d643d"
	_, err = client.Keys(t.Context(), recovery.KeyRequest{Import: [][]byte{bytes.Repeat([]byte{1}, 32)}})
	require.NoError(t, err)
	all, err := client.BackupPasswords(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{own[0], imported}, all)
	require.Equal(t, http.StatusBadRequest, s.do(t, request{method: http.MethodPost, path: contractsPath + "/db/backupkey"}).status)

	log := encode(t, events())
	require.Contains(t, log, "backupkey")
	require.NotContains(t, log, own[0])
	require.NotContains(t, log, imported)
}

// A tenant may not patch ComputeContracts. The tenant must still be able to set the backup
// annotations, but no other annotation.
func TestBackupInstructions(t *testing.T) {
	t.Parallel()
	s := newServerWithUsers(t)
	_, err := s.client.ComputeContracts().Create(t.Context(), &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Name: "db"}}, metav1.CreateOptions{})
	require.NoError(t, err)
	config := rest.AnonymousClientConfig(s.config)
	config.Impersonate.UserName = "tenant"
	connection, err := rest.HTTPClientFor(config)
	require.NoError(t, err)
	t.Cleanup(connection.CloseIdleConnections)
	client, err := typed.NewForConfigAndClient(config, connection)
	require.NoError(t, err)
	tenant, admin := recovery.Client{API: client.RESTClient()}, recovery.Client{API: s.client.RESTClient()}
	for _, user := range []recovery.Client{tenant, admin} {
		for _, value := range []string{"1", ""} {
			require.NoError(t, user.Instruct(t.Context(), "db", v1alpha1.AnnotationBackup, value))
			c, err := s.client.ComputeContracts().Get(t.Context(), "db", metav1.GetOptions{})
			require.NoError(t, err)
			got, present := c.Annotations[v1alpha1.AnnotationBackup]
			require.Equal(t, []any{value, value != ""}, []any{got, present})
		}
	}
	require.ErrorContains(t, tenant.Instruct(t.Context(), "db", v1alpha1.AnnotationBaseline, "x"), "must be one of")
	require.ErrorContains(t, tenant.Instruct(t.Context(), "other", v1alpha1.AnnotationBackup, "1"), "not found")
}

// Two contracts with data adopt orphans, but the record of one contract has an unapproved edit. Only
// the other contract's ComputeContract must get data, together with the backups that its Infra knows.
func TestAdoptedGuestGetsAgreedData(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	adopt := func(name string) v1alpha1.ComputeContractSpec {
		lost := e.createRequesting(t, "lost-"+name)
		login := decode[v1alpha1.SSHCertificateRequest](t, e.must(t, request{method: http.MethodPost, path: contractsPath + "/" + lost.Name + "/ssh", body: "{}"}).body)
		e.merge(t, contractsPath+"/"+lost.Name+"/status", `{"status":{"phase":"Failed"}}`)
		key := string(lost.UID) + "-1-a"
		cid := e.account.putIn(t, lexicons.MarketRFP, key, record{
			"$type": lexicons.MarketRFP, "createdAt": ownerTime, "readyWithinSeconds": 60,
			"authorizedKey": `cert-authority,principals="` + key + `" ` + login.Status.Authority,
		})
		e.account.putIn(t, lexicons.MarketAward, key, record{
			"$type": lexicons.MarketAward, "holder": e.repo.UID, "createdAt": ownerTime,
			"rfp": v1alpha1.RecordReference{URI: "at://" + e.account.DID + "/" + lexicons.MarketRFP + "/" + key, CID: cid},
			"bid": v1alpha1.RecordReference{URI: "at://" + hostDID + "/" + lexicons.MarketBid + "/b", CID: anyCID},
		})
		response := e.must(t, request{method: http.MethodPost, path: groupPath + "/atprotorepos/" + repoName + "/adopt", body: recovery.AdoptRequest{Award: key, Kind: "Infra", Name: name, Contract: "db"}})
		c, err := e.client.ComputeContracts().Get(t.Context(), decode[recovery.AdoptResponse](t, response.body).ComputeContract, metav1.GetOptions{})
		require.NoError(t, err)
		return c.Spec
	}
	data, secret := &v1alpha1.ContractData{Paths: []string{"/srv"}, From: v1alpha1.FromNone}, &v1alpha1.SecretReference{Name: "s3"}
	for _, name := range []string{"agreed", "edited"} {
		e.create(t, &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.InfraSpec{
			Contracts: []v1alpha1.Contract{{Name: "db", Data: data}}, Backups: []v1alpha1.ContractBackup{{Contract: "db", SecretRef: secret}},
		}})
	}
	e.merge(t, infras+"/agreed/status", `{"status":{"data":[{"contract":"db","appliedFrom":"none","backups":[{"id":"0123abcd","time":"2026-01-01T00:00:00Z"}]}]}}`)
	require.Equal(t, v1alpha1.ComputeContractSpec{Data: data, DataRole: v1alpha1.DataActive, Backup: &v1alpha1.BackupLocation{
		Repository: "agreed/db", SecretRef: secret, Latest: "0123abcd", FromApplied: true, Paused: true,
	}}, adopt("agreed"))

	stored, _ := e.account.get(t, "edited")
	dataIn(stored).(map[string]any)["keepDays"] = 1
	e.account.put(t, "edited", stored)
	require.Zero(t, adopt("edited"))
}

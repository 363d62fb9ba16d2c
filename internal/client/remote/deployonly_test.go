package remote

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// request parses a method, a path and an optional body.
func request(t *testing.T, line string) *http.Request {
	line = strings.NewReplacer("API/", rentingAPI, "SECRETS", "/api/v1/namespaces/default/secrets", "OUR/", "infra.socialweb.computer/").Replace(line)
	parts := strings.SplitN(line+" ", " ", 3)
	r := httptest.NewRequestWithContext(t.Context(), parts[0], parts[1], strings.NewReader(parts[2]))
	r.Header.Set("Content-Type", "application/json")
	return r
}

func TestOnlyTheRequestsOfADeployAreAdmitted(t *testing.T) {
	for _, line := range []string{
		`GET API/infras?watch=true`,
		`GET SECRETS/blog-compose`,
		`PUT SECRETS/blog-compose`,
		`POST SECRETS {"metadata": {"name": "blog-compose"}}`,
		`POST API/infras {"spec": {"secrets": [{"secretRef": {"name": "blog-compose"}}]}}`,
		`PATCH API/infras/blog {"metadata": {"uid": "1", "annotations": {"OUR/dismissed-losses": "a"}}}`,
		`POST API/computecontracts/a/backup {"annotation": "OUR/read-secret", "value": "1"}`,
		`POST API/computecontracts/a/backup {"annotation": "OUR/check-now", "value": "1"}`,
		`POST API/computecontracts/-/backupstorage {"name": "blog"}`,
	} {
		require.NoError(t, admit(request(t, line)), line)
	}
	for _, line := range []string{
		`POST API/computecontracts/-/recoverykey {}`,
		`POST API/computecontracts/-/backupkey {}`,
		`POST API/computecontracts/-/backupqueries {}`,
		`POST API/computecontracts/-/backupstorage {"readSecret": true}`,
		`POST API/computecontracts/-%2Frecoverykey/ssh`,
		`POST API/computecontracts/../ssh`,
		`POST API/computecontracts/a/backup {"annotation": "OUR/drop-damaged-backups"}`,
		`POST API/computecontracts/a/backup {"annotation": "OUR/backup", "Annotation": "OUR/claim-backups"}`,
		`PATCH API/computecontracts/a {}`,
		`PATCH API/computecontracts/a/status {}`,
		`PATCH API/atprotorepos/default {}`,
		`GET API/atprotorepos/default/market/com.atproto.repo.listRecords`,
		`DELETE API/infras/blog`,
		`GET /debug/pprof/heap`,
		`GET SECRETS`,
		`GET SECRETS/bucket`,
		`POST SECRETS {"metadata": {"name": "bucket"}}`,
		`POST API/infras {"spec": {"secrets": [{"secretRef": {"name": "bucket"}}]}}`,
		`POST API/infras {"spec": {"secrets": [{"secretRef": {"name": "a-compose"}, "secretsRef": {"name": "bucket"}}]}}`,
		`POST API/infras {"spec": {"record": {}}}`,
		`POST API/infras spec: {}`,
		`PATCH API/infras/blog {"spec": {"secrets": []}}`,
		`PATCH API/infras/blog {"spec": {"backups": []}}`,
		`PATCH API/infras/blog [{"op": "remove", "path": "/spec/backups"}]`,
	} {
		assert.Error(t, admit(request(t, line)), line)
	}
}

func TestTheAPIReceivesTheBodyThatWasChecked(t *testing.T) {
	r := request(t, `POST API/infras {"spec": {"record": {}}, "spec": {}}`)
	require.NoError(t, admit(r))
	body, err := io.ReadAll(r.Body)
	require.NoError(t, err)
	require.NotContains(t, string(body), "record")
}

func TestOnlyTheSSHPortOfACurrentGuestIsReachable(t *testing.T) {
	cc := &v1alpha1.ComputeContract{}
	cc.Status.Endpoints = []v1alpha1.ContractEndpoint{{Name: "ssh", Address: "::1", Port: 20000}, {Name: "web", Address: "::1", Port: 20001}}
	require.True(t, servesSSH(cc, "[::1]:20000"))
	require.False(t, servesSSH(cc, "[::1]:20001"))
	cc.Status.Phase = v1alpha1.ComputeReleased
	require.False(t, servesSSH(cc, "[::1]:20000"))
}

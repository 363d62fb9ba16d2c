package console

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Visits must share one link until it is revoked. Its token must appear only in the answer to a visit.
func testRoutes(t *testing.T, p *page) {
	row := p.createRunning(NewGuest{Name: "site"})
	const host = "site.localhost"
	type fields = map[string]string
	request := func(value string, f fields) ActionRequest {
		return ActionRequest{Key: row.Key, UID: row.UID, Value: value, Fields: f}
	}
	expose := func(f fields) { p.must("/api/actions/expose", request("8080", f), &Result{}) }
	p.fails(422, "1 to 65535", "/api/actions/expose", request("0", fields{"host": host}))
	p.fails(422, "invalid DNS name", "/api/actions/expose", request("8080", fields{"host": host + "/blog"}))
	p.fails(422, "private", "/api/actions/expose", request("8080", fields{"host": host, "public": "true", "localhost": "true"}))
	p.fails(422, "has no route", "/api/actions/visit", request(host, nil))
	expose(fields{"host": "https://" + host})
	p.fails(422, "already leads to port 8080", "/api/actions/expose", request("9090", fields{"host": host}))
	for _, lifetime := range []string{"", "soon", "-1h"} {
		p.fails(422, "invalid lifetime", "/api/actions/share", request(host, fields{"lifetime": lifetime}))
	}

	url := p.act("visit", row, host).URL
	_, token, found := strings.Cut(url, "?token=")
	require.True(t, found)
	expose(fields{"host": host, "localhost": "true"})
	require.Equal(t, url, p.act("visit", row, host).URL)
	p.await("the changed route", func() bool {
		links := p.rows[row.Key].Links
		return len(links) == 1 && strings.HasSuffix(links[0].Note, "as localhost")
	})
	_, overview := p.do("/api/guest"+query(row), nil) //nolint:bodyclose // do closes it
	require.NotContains(t, overview, token)

	var detail GuestDetail
	p.must("/api/guest"+query(row), nil, &detail)
	links := detail.Tables[len(detail.Tables)-1].Rows
	require.Len(t, links, 1)
	p.act("revoke", row, links[0].Actions[0].Value)
	p.fails(422, "has no link", "/api/actions/revoke", request(links[0].Actions[0].Value, nil))
	require.NotEqual(t, url, p.act("visit", row, host).URL)

	// A later route with the same host gets no link, and does not block changes of the first route.
	_, err := provision.Create(t.Context(), p.opts.Client, view.AsDeployment(&v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "copy"}, Spec: v1alpha1.InfraSpec{
		Contracts: []v1alpha1.Contract{{Name: "guest"}}, Routes: []v1alpha1.Route{{Host: host, Contract: "guest", Port: 8080}},
	}}), false)
	require.NoError(t, err)
	later := p.awaitState("inf/copy/guest", "Staged")
	p.fails(422, "another deployment", "/api/actions/visit", ActionRequest{Key: later.Key, UID: later.UID, Value: host})
	expose(fields{"host": host, "public": "true"})
	p.fails(422, "is public", "/api/actions/share", request(host, fields{"lifetime": "1h"}))
}

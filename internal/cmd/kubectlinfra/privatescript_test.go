package kubectlinfra

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// publicRepository returns all that anyone can read in the account.
func (p plugin) publicRepository(t *testing.T) string {
	t.Helper()
	response, err := http.Get(p.PDS.URL + "/xrpc/com.atproto.sync.getRepo?did=" + p.PDS.DID)
	require.NoError(t, err)
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, response.StatusCode)
	return string(body)
}

// One edit removes the scripts with a password, and publishes the Infra. Its move is then aborted.
func testAbortKeepsScriptsPrivate(t *testing.T, p plugin) {
	for name, c := range map[string]struct{ userData, prepare, endedFirst bool }{
		"hidden-user-data": {userData: true},
		"hidden-prepare":   {prepare: true},
		"hidden-previous":  {userData: true, prepare: true, endedFirst: true},
	} {
		g, old := p.dataGuest(t, name), &v1alpha1.PreviousGuest{Backup: newerID, Host: p.PDS.DID}
		if c.userData {
			old.UserData = "#!/bin/sh\nPASSWORD=made-up"
		}
		if c.prepare {
			old.Prepare = "#!/bin/sh\nTOKEN=made-up"
		}
		g.failMove(t, old, c.endedFirst, nil)

		b := p.background(t, "move", name, "--abort", "--yes")
		b.shows(t, "reverted ")
		require.NotContains(t, p.publicRepository(t), "made-up", name)
		b.shows(t, "is private again")
		require.Equal(t, old.UserData, g.contract(t).UserData)
		require.Equal(t, old.Prepare, g.contract(t).Data.Prepare)

		// The manifest has no scripts, so applying it again changes only this field.
		publish := func(rest string) error {
			_, err := p.Client.SocialwebV1alpha1().Infras().Patch(t.Context(), name, types.StrategicMergePatchType, []byte(`{"spec":{"private":false`+rest+`}}`), metav1.PatchOptions{})
			return err
		}
		require.ErrorContains(t, publish(""), "an abort has put this private script back")
		require.NoError(t, publish(`,"contracts":[{"name":"db","userData":"#!/bin/sh\necho `+name+`","data":{"prepare":null}}]`))
		require.Contains(t, p.publicRepository(t), "echo "+name)
		require.NotContains(t, p.publicRepository(t), "made-up", name)
	}
}

func testAbortKeepsAPublicInfraPublic(t *testing.T, p plugin) {
	for name, endedFirst := range map[string]bool{"shown": false, "shown-previous": true} {
		g, script := p.dataGuest(t, name), "#!/bin/sh\necho old script of "+name
		g.failMove(t, &v1alpha1.PreviousGuest{Backup: newerID, Host: p.PDS.DID, UserData: script, ScriptsPublished: true}, endedFirst,
			map[string]string{v1alpha1.AnnotationRecord: "at://" + p.PDS.DID + "/computer.socialweb.infra/" + name})
		p.background(t, "move", name, "--abort", "--yes").shows(t, "reverted ")
		require.Contains(t, p.publicRepository(t), script)
	}
}

// failMove gives the Infra an old guest with the given scripts and annotations. It then publishes the Infra without scripts.
func (g dataGuest) failMove(t *testing.T, old *v1alpha1.PreviousGuest, endedFirst bool, annotations map[string]string) {
	t.Helper()
	first := g.addGuest(t, "first", g.PDS.DID, v1alpha1.DataFenced, 1, func(cc *v1alpha1.ComputeContract) {
		cc.Annotations, cc.Spec.UserData, cc.Spec.Prepare, cc.Spec.Data.Prepare = annotations, old.UserData, old.Prepare, old.Prepare
	})
	g.change(t, g.name, func(o *v1alpha1.Infra) { o.Spec.Private = new(false) })
	next := g.addGuest(t, "new", g.PDS.DID, v1alpha1.DataActive, 2)
	g.report(t, func(s *v1alpha1.InfraStatus) {
		if s.Requests, s.Replacements = first, next; endedFirst {
			s.Requests, s.Replacements, s.Data = next, nil, []v1alpha1.ContractDataStatus{{Contract: "db", Previous: old}}
		}
	})
}

// The tombstone is older than the decision to make the Infra private.
func TestUndeleteKeepsAnInfraPrivate(t *testing.T) {
	w := newHostWorld(t)
	w.deployWithFile("web", false, nil)
	w.patchJSON(t, "web", `[{"op":"add","path":"/spec/contracts/0/userData","value":"#!/bin/sh\necho withdrawn"}]`)
	w.run(t, "release", "web", "vm", "--yes")
	w.run(t, "wait", "web", "--for=contract/vm=Released")
	w.patchJSON(t, "web", `[{"op":"add","path":"/spec/private","value":true}]`)
	require.Nil(t, w.get(t, "web").Status.Record)
	w.run(t, "delete", "web", "--yes")

	w.run(t, "undelete", "web")
	require.NotContains(t, w.publicRepository(t), "withdrawn")
	require.Contains(t, w.get(t, "web").Spec.Contracts[0].UserData, "withdrawn")
}

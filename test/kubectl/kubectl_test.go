package kubectl

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// env is a server and its PDS, which all cases share.
type env struct {
	// Repo accesses the default repository directly, bypassing the server.
	Repo *atproto.Client
	k    *testkubectl.Kubectl
}

// The cases run one at a time. Each uses its own object names and deletes its objects afterwards.
var cases = []struct {
	name string
	run  func(*testing.T, env)
}{
	{"create, get, list", testCreateGetList},
	{"output formats", testFormats},
	{"table", testTable},
	{"client-side apply and diff", testApply},
	{"server-side apply", testServerSideApply},
	{"contracts by name", testContracts},
	{"patch", testPatch},
	{"edit and replace", testEditReplace},
	{"label and annotate", testLabelAnnotate},
	{"generation", testGeneration},
	{"selectors", testSelectors},
	{"dry run", testDryRun},
	{"wait", testWait},
	{"watch", testWatch},
	{"status", testStatus},
	{"delete", testDelete},
	{"validation", testValidation},
	{"kinds without a record", testPlainKinds},
	{"foreign edits", testForeignEdits},
	{"plugin", testPlugin},
}

// The servers map lists, by name, the servers that the cases run against. With the e2e build tag,
// the cases run against a real control plane instead.
var servers = map[string]func(*testing.T) env{
	"embedded PDS": func(t *testing.T) env { return onDev(t, nil) },
	"reference PDS": func(t *testing.T) env {
		testpds.SkipIfEmbeddedOnly(t)
		return onDev(t, testpds.StartReference(t, testpds.Options{}))
	},
}

func onDev(t *testing.T, pds *testpds.Server) env {
	t.Helper()
	d := testdev.Start(t, testdev.Options{PDS: pds})
	return env{d.Repo, d.Kubectl(t)}
}

func TestKubectl(t *testing.T) {
	for name, start := range servers {
		t.Run(name, func(t *testing.T) {
			e := start(t)
			for _, c := range cases {
				t.Run(c.name, func(t *testing.T) { c.run(t, e) })
			}
		})
	}
}

const collection = "computer.socialweb.infra"

// manifest returns an Infra with one contract, as JSON.
func manifest(name, description string) string {
	return `{"apiVersion":"socialweb.computer/v1alpha1","kind":"Infra","metadata":{"name":"` + name + `"},
"spec":{"description":"` + description + `","contracts":[{"name":"web","state":"Staged"}]}}`
}

// record reads an Infra's record directly from the PDS. It returns nil if the record does not
// exist.
func (e env) record(t *testing.T, name string) map[string]any {
	t.Helper()
	r, _, err := e.Repo.ProveRecord(t.Context(), atproto.Key{Collection: collection, RKey: name})
	if err != nil {
		t.Fatal(err)
	}
	if r == nil {
		return nil
	}
	return r.Value
}

// rev returns the repository's latest revision, which changes with every commit.
func (e env) rev(t *testing.T) string {
	t.Helper()
	c, err := e.Repo.LatestCommit(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return c.Rev
}

// field reads one field of an Infra by JSON path.
func (e env) field(t *testing.T, name, path string) string {
	t.Helper()
	return e.k.Run(t, "get", "infra", name, "-o", "jsonpath={"+path+"}")
}

// create creates an Infra and deletes it when the test ends.
func (e env) create(t *testing.T, name string) {
	t.Helper()
	e.k.RunIn(t, manifest(name, "of "+name), "create", "-f", "-")
	t.Cleanup(func() { e.remove(t, name) })
}

// settle waits until an Infra is in sync with its record, and the record contains the Infra's
// phase. After that, the server makes no further changes on its own.
func (e env) settle(t *testing.T, name string) {
	t.Helper()
	testwait.Until(t, name+" to be in sync", func() error {
		now := e.k.Run(t, "get", "infra", name, "-o", "jsonpath={.status.record.direction} {.status.record.cid} {.status.phase}")
		r, _, err := e.Repo.ProveRecord(t.Context(), atproto.Key{Collection: collection, RKey: name})
		if err != nil {
			return err
		}
		if r == nil {
			return errors.New("there is no record")
		}
		status, _ := r.Value["status"].(map[string]any)
		phase, _ := status["phase"].(string)
		if want := strings.TrimSpace("InSync " + r.CID + " " + phase); !strings.EqualFold(strings.TrimSpace(now), want) {
			return fmt.Errorf("the object has %s, want %s", now, want)
		}
		return nil
	})
}

func (e env) remove(t *testing.T, name string) {
	t.Helper()
	e.k.Run(t, "delete", "infra", name, "--ignore-not-found")
}

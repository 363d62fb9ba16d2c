//go:build e2e

package recovery

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/jsonmergepatch"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// export returns objects as Velero would restore them. They have no status, no owner references and
// no metadata that the server sets.
func (i *installation) export(args ...string) (objects []string) {
	i.t.Helper()
	decoded, _, err := unstructured.UnstructuredJSONScheme.Decode([]byte(i.Run(i.t, append([]string{"get", "-o", "json"}, args...)...)), nil, nil)
	require.NoError(i.t, err)
	list, ok := decoded.(*unstructured.UnstructuredList)
	if !ok {
		list = &unstructured.UnstructuredList{Items: []unstructured.Unstructured{*decoded.(*unstructured.Unstructured)}}
	}
	for _, o := range list.Items {
		delete(o.Object, "status")
		for _, field := range []string{"uid", "resourceVersion", "generation", "creationTimestamp", "ownerReferences"} {
			unstructured.RemoveNestedField(o.Object, "metadata", field)
		}
		data, err := json.Marshal(o.Object)
		require.NoError(i.t, err)
		objects = append(objects, string(data))
	}
	return objects
}

func (i *installation) create(objects ...string) {
	i.t.Helper()
	i.RunIn(i.t, strings.Join(objects, "\n"), "create", "-f", "-")
}

func manifest(kind, name, spec string) string {
	return fmt.Sprintf(`{"apiVersion": "socialweb.computer/v1alpha1", "kind": %q, "metadata": {"name": %q, "labels": {"team": "blue"}}, "spec": {%s}}`, kind, name, spec)
}

func front(userData string) string {
	return fmt.Sprintf(`{"name": "front", "state": "Requested", "replace": "OnChange", "onPowerOff": "Release", "userData": %q}`, "#!/bin/sh\n"+userData)
}

// The test restores a requester's objects and its host's objects into empty clusters. The restore
// must not create or delete any guest.
func TestRestoredObjectsRentNoSecondGuest(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	old, k := w.requester, w.newRequester()
	k.Run(t, "delete", "arepo", "default")

	web := manifest("Infra", "web", `"private": false, "contracts": [`+front(countRuns)+`, {"name": "back"}], "secrets": [{"contract": "back", "secretRef": {"name": "token"}}]`)
	job := manifest("Infra", "job", `"private": false, "contracts": [`+front("poweroff\n")+`]`)
	old.create(web, job, manifest("ComputeContract", "alone", ""),
		manifest("Infra", "private", `"private": true, "contracts": [`+front(countRuns)+`]`),
		manifest("EphemeralInfra", "private-job", `"private": true, "ttlSeconds": 3600, "ttlSecondsAfterFinished": 3600, "contracts": [`+front("poweroff\n")+`]`))
	old.Await("infra,einf", ".items[*].status.contracts[0].phase", "Released Deployed Deployed Released")
	old.Await("cc/alone", ".status.phase", "Held")
	old.Run(t, "wait", "infra/web", "infra/private", "--for=condition=ContractsConfigured", "--timeout=2m")
	award := filepath.Base(old.Run(t, "get", "cc", "infra-web-front", "-o", "jsonpath={.status.attempt.rfp.uri}"))
	old.follow("Prepare")
	require.NoError(t, os.Rename(filepath.Join(old.Dir, "recovery.key"), filepath.Join(k.Dir, "recovery.key")))
	repo, contracts, public := old.export("arepo"), old.export("cc"), old.export("infra", "web")[0]
	private := slices.Concat(old.export("infra", "private"), old.export("einf"))
	status := `{"status":` + old.Run(t, "get", "cc", "alone", "-o", "jsonpath={.status}") + `}`
	old.Stop()

	t.Log("create the objects before their AtprotoRepo")
	require.Contains(t, k.Fails(t, public, "create", "-f", "-"), `"default"`)
	k.create(slices.Concat(contracts, private)...)
	require.Equal(t, "Restored Restored Restored Restored Restored",
		k.Run(t, "get", "cc", "alone", "einfra-private-job-front", "infra-job-front", "infra-private-front", "infra-web-front", "-o", "jsonpath={.items[*]"+reasonOf(v1alpha1.ConditionDiverged)+"}"))
	require.Contains(t, k.Fails(t, "", "patch", "cc", "alone", "--subresource=status", "--type=merge", "-p", status), "the contract is finished")
	require.Contains(t, k.Fails(t, web, "create", "-f", "-"), "there is no default AtprotoRepo")
	withoutChoice := strings.NewReplacer(`"private": false, `, "").Replace
	require.Contains(t, k.Do(t, withoutChoice(web), "create", "-f", "-").Err, "hides any record of the same name")
	require.Contains(t, k.Do(t, withoutChoice(job), "apply", "--server-side", "-f", "-").Err, "hides any record of the same name")
	k.create(repo...)
	k.Await("infras", ".items[*]"+reasonOf(v1alpha1.ConditionOnHold), "UnknownGuest UnknownGuest UnknownGuest")
	k.Await("einf/private-job", ".status.contracts[0].phase", "Released")
	require.Contains(t, k.Run(t, "get", "infra", "web", "-o", "yaml"), "spec.private: true")

	t.Log("use the records")
	k.Run(t, "delete", "infra", "web", "job")
	k.Await("infra/web", ".spec.record.repoRef.name", "default")
	require.Contains(t, k.Fails(t, public, "create", "-f", "-"), "AlreadyExists")
	current := []byte(k.export("infra", "web")[0])
	patch, err := jsonmergepatch.CreateThreeWayJSONMergePatch(current, []byte(public), current)
	require.NoError(t, err)
	k.Run(t, "patch", "infra", "web", "--type=merge", "-p", string(patch)) // This is Velero's update policy.
	require.Equal(t, "blue token", k.Run(t, "get", "infra", "web", "-o", "jsonpath={.metadata.labels.team} {.spec.secrets[0].secretRef.name}"))

	t.Log("restore the host")
	hosted, phases := w.host.export("computeoffers,manageddeployments"), ".items[*].status.phase"
	w.host.offline(func() { require.NoError(t, os.RemoveAll(w.host.DataDir())) })
	slices.Reverse(hosted)
	w.host.create(hosted...)
	w.host.Await("manageddeployments", phases, "Ready Ready Ready")
	w.host.Await("computeoffer/local", reasonOf("RecoveryNeeded"), "")

	t.Log("adopt the guests")
	require.Contains(t, k.follow("Restore with Velero"), award)
	k.Run(t, "infra", "adopt", "private", "front")
	k.Run(t, "delete", "cc", "alone", "infra-web-front", "infra-private-front")
	for _, name := range []string{"web", "private"} {
		require.Equal(t, "ran\n", k.Run(t, "infra", "ssh", name, "front", "--", "cat runs"))
		k.Await("infra/"+name, reasonOf(v1alpha1.ConditionOnHold), "")
	}
	k.Await("infra/job", ".status.phase", "Released")
	testwait.Until(t, "only the standalone guest is an orphan", func() error {
		if message := k.Run(t, "get", "arepo", "default", "-o", `jsonpath={.status.conditions[?(@.type=="Orphans")].message}`); !strings.HasPrefix(message, "1 guest") {
			return fmt.Errorf("message = %q", message)
		}
		return nil
	})
	w.host.Await("manageddeployments", phases, "Ready Ready Ready")
	require.Equal(t, 5, w.guestsCreated())
}

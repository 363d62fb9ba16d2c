//go:build e2e

package guests

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Adopting an orphan assigns that guest to a staged contract of another deployment. A user with the
// cluster's admin role may adopt orphans. A user with the edit role may only list them. Neither
// user may export the recovery key. Admission policies for ComputeContracts also apply to `kubectl
// infra adopt` and `kubectl infra undelete`.
func TestAdoptOrphan(t *testing.T) {
	t.Parallel()
	install(t)
	root, ed := plugin(t, plane.Kubectl(t)), editor(t)
	root.Run(t, "create", "clusterrolebinding", "adopter", "--clusterrole=admin", "--user=adopter")
	admin := plugin(t, plane.KubectlAs(t, "adopter"))
	from, to := plane.Infra(t, requested("web")), plane.Infra(t, func(o *v1alpha1.Infra) { o.Spec.Private = new(true) })
	c := held(t, from, "web")
	award := recovery.KeyOf(c.Status.Attempt)
	denied := plane.Infra(t, func(o *v1alpha1.Infra) { o.Spec.Private = new(true) })
	const denial = "this deployment may have no guests"
	plane.DenyContractsOf(t, denied, denial)
	root.Run(t, "infra", "wait", from, "--for=contract/web=Deployed", "--timeout=3m")
	root.Run(t, "infra", "ssh", from, "web", "--", "echo precious > data")

	root.Run(t, "patch", "cc", c.Name, "--type=merge", "-p", `{"metadata":{"finalizers":null}}`)
	root.Run(t, "delete", "cc", c.Name)
	root.Run(t, "wait", "arepo/"+c.Status.Attempt.Repo, "--for=condition=Orphans", "--timeout=3m")
	require.Contains(t, ed.Run(t, "infra", "orphans", "--plc-url", plane.PDS.PLCURL), award)
	require.Contains(t, ed.Fails(t, "", "infra", "adopt", to, "web", "--force", "--award", award), "Forbidden")
	require.Contains(t, admin.Fails(t, "", "infra", "recovery-key", "export"), "Forbidden")
	require.Contains(t, root.RunIn(t, root.Run(t, "infra", "recovery-key", "export"), "infra", "recovery-key", "import", "-"), "0 new, 1 already known")

	require.Contains(t, admin.Fails(t, "", "infra", "adopt", to, "web", "--award", award), "use --force")
	require.Contains(t, admin.Fails(t, "", "infra", "adopt", denied, "web", "--force", "--award", award), denial)
	admin.Run(t, "infra", "adopt", to, "web", "--force", "--award", award, "--timeout=3m")
	require.Equal(t, "precious\n", ed.Run(t, "infra", "ssh", to, "web", "--", "cat data"))
	ed.Run(t, "delete", "infra", to)
	noGuest(t, c)

	require.Contains(t, admin.Fails(t, "", "infra", "undelete", denied, "back", "--award", award), denial)
	require.Equal(t, "web", root.Run(t, "get", "infra", denied, "-o", "jsonpath={.spec.contracts[*].name}"), "a denied undelete must change nothing")
}

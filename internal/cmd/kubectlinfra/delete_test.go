package kubectlinfra

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func testDelete(t *testing.T, p plugin) {
	p.create(t, "shop", contracts("till", "stock", "db")...)
	p.create(t, "till", contracts("a")...)
	require.Equal(t, result{err: "This deletes infra shop.\nDo you want to continue? (y/N): error: canceled: nothing was deleted\n", code: 1},
		p.typing(t, "\n", "delete", "shop"))
	require.Contains(t, p.do(t.Context(), "delete", "shop", "till").err, "specify shop/till as one argument")
	require.Contains(t, p.do(t.Context(), "delete", "shop/db", "till").err, "specify shop/till as one argument")
	require.Contains(t, p.do(t.Context(), "release", "shop/db", "till").err, `"till" is not of the form shop/CONTRACT`)
	require.Contains(t, p.run(t, "release", "shop/db", "shop/till", "--dry-run", "client"), "contract/till released (dry run)")
	require.Contains(t, p.run(t, "delete", "shop/db", "infra/till", "--dry-run"), "/till deleted")
	require.Contains(t, p.do(t.Context(), "delete", "shop", "missing").err, `"missing" not found`)
	require.Contains(t, p.do(t.Context(), "delete", "shop/missing").err, `has no contract "missing"`)
	p.run(t, "delete", "shop", "--dry-run")
	p.run(t, "delete", "shop", "--dry-run=server")
	p.run(t, "delete", "shop/db", "--dry-run=server")
	require.Equal(t, "till=Staged stock=Staged db=Staged", states(p.get(t, "shop")))

	require.Equal(t, "infra.socialweb.computer/shop contract/stock deleted\n", p.typing(t, "y\n", "delete", "shop/stock").out)
	require.Equal(t, "till=Staged db=Staged", states(p.get(t, "shop")))

	// A contract is added after the user has confirmed a deletion. That deletion must fail.
	c, err := client.New(p.Config)
	require.NoError(t, err)
	plan, err := provision.PlanDeletions(t.Context(), c, []client.Reference{{Target: client.Target{Kind: client.Infras, Name: "till"}, Contract: "a"}}, false, io.Discard)
	require.NoError(t, err)
	p.change(t, "till", func(o *v1alpha1.Infra) { o.Spec.Contracts = contracts("a", "b") })
	require.ErrorContains(t, provision.Delete(t.Context(), c, plan[0], false), "has changed in the meantime")

	require.Equal(t, result{out: "infra.socialweb.computer/shop deleted\ninfra.socialweb.computer/till deleted\n"},
		p.typing(t, "n\n", "delete", "--yes", "--ignore-not-found", "shop/till", "shop/db", "till", "missing"))
	require.Contains(t, p.do(t.Context(), "list", "shop").err, "not found")
}

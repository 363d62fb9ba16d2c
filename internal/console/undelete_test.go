package console

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A staged contract has a kept disk. Request must say so, and Undelete must work once for each end of the guest.
func testKeptDisk(t *testing.T, p *page) {
	row := p.createRunning(NewGuest{Name: "kept"})
	diskIndex := func() int {
		return slices.IndexFunc(p.status.KeptDisks.Rows, func(r Row) bool { return r.Actions[0].Key == row.Key })
	}
	for range 2 {
		_, err := provision.ChangeContracts(t.Context(), p.opts.Client, client.Target{Kind: client.Infras, Name: "kept"}, &provision.ContractChange{
			Edit: provision.SetState(v1alpha1.ContractStaged), Contracts: []string{client.GuestContract}, FieldManager: fieldManager,
			Confirm: func(context.Context, *client.Deployment, []string) error { return nil },
		})
		require.NoError(t, err)
		p.awaitState(row.Key, "Staged")
		p.await("the kept disk", func() bool { return diskIndex() >= 0 && p.rows[row.Key].Power.Warning != "" })
		require.Contains(t, p.rows[row.Key].Power.Warning, "empty disk")

		undelete := ActionRequest{Key: row.Key, Value: p.status.KeptDisks.Rows[diskIndex()].Key}
		p.must("/api/actions/undelete", undelete, &Result{})
		p.fails(http.StatusConflict, "already", "/api/actions/undelete", undelete)
		p.await("the row to go", func() bool { return diskIndex() < 0 })
		p.awaitState(row.Key, "Running")
	}
}

// The list of kept disks still has a disk whose undelete has begun, because the new award is not published yet.
func TestUndeletedDiskLeavesTheTable(t *testing.T) {
	t.Parallel()
	m := newMockAPI(t)
	disk := func(key string) string {
		return fmt.Sprintf(`{"key":%q,"state":"Kept","keptUntil":%q}`, key, time.Now().Add(time.Hour).Format(time.RFC3339))
	}
	undeletion := func(authority, phase string) string {
		return fmt.Sprintf(`{"metadata":{"name":%q},"status":{"phase":%q,"authorityID":%[1]q,"attempt":{"undelete":{}}}}`, authority, phase)
	}
	m.items.Store("atprotorepos", `{"metadata":{"name":"me"},"spec":{"credentialsRef":{"name":"me"}},"status":{"did":"did:plc:me","access":"ReadWrite"}}`)
	m.items.Store("computecontracts", undeletion("a", "Requesting")+","+undeletion("b", "Failed"))
	m.items.Store("guests", disk("a-1-x")+","+disk("b-1-x"))
	p := m.start(t)
	p.await("only the disk whose undelete has failed", func() bool {
		return len(p.status.KeptDisks.Rows) == 1 && p.status.KeptDisks.Rows[0].Key == "b-1-x"
	})
}

package harness

import (
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

// Account is a plain client for one PDS account. It bypasses the fault proxy.
type Account = testpds.Client

// Record is a record as the PDS returns it.
type Record = testpds.Record

// Account returns the named account from Options.Accounts.
func (p *Plane) Account(t testing.TB, name string) *testpds.Client {
	t.Helper()
	a := p.accounts[name]
	if a == nil {
		t.Fatalf("no account %s: name it in Options.Accounts", name)
	}
	return a
}

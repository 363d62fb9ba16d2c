package api

import (
	"fmt"
	"sync"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
)

// referenceAccounts is the number of tests that can use the reference PDS. Each test gets its own
// account.
const referenceAccounts = 32

var reference struct {
	once   sync.Once
	server *testpds.Server
	failed any

	mu   sync.Mutex
	next int
}

// sharedReference returns the shared reference PDS, and starts it on first use.
func sharedReference(t *testing.T) *testpds.Server {
	t.Helper()
	testpds.SkipIfEmbeddedOnly(t)
	testpds.NeedReference(t)
	reference.once.Do(func() {
		defer func() { reference.failed = recover() }()
		var names []string
		for i := range referenceAccounts {
			names = append(names, fmt.Sprintf("user%d", i))
		}
		reference.server = testpds.StartReference(shared.tb, testpds.Options{Accounts: names})
	})
	if reference.server == nil {
		t.Fatalf("reference PDS: %v", reference.failed)
	}
	return reference.server
}

// onReference returns an unused account on the shared reference PDS.
func onReference(t *testing.T) *account {
	t.Helper()
	pds := sharedReference(t)
	reference.mu.Lock()
	defer reference.mu.Unlock()
	if reference.next == referenceAccounts {
		t.Fatalf("raise referenceAccounts: more than %d tests use the reference PDS", referenceAccounts)
	}
	a := &account{Account: pds.Accounts[reference.next], pds: pds, shared: true}
	reference.next++
	registerSecret(a.Password)
	a.login(t)
	return a
}

// onEmbedded starts an embedded PDS for the test and returns its only account.
func onEmbedded(t *testing.T) *account {
	t.Helper()
	return embedded(t, "alice")[0]
}

// embedded starts an embedded PDS for the test and returns the named accounts.
func embedded(t *testing.T, names ...string) []*account {
	t.Helper()
	s := testpds.StartDev(t, testpds.Options{Accounts: names})
	var out []*account
	for _, one := range s.Accounts {
		a := &account{Account: one, pds: s}
		registerSecret(a.Password)
		a.login(t)
		out = append(out, a)
	}
	return out
}

// onSelected returns an account for each name on the reference PDS, or on an embedded PDS if TEST_PDS selects that.
func onSelected(t *testing.T, names ...string) []*account {
	t.Helper()
	if testpds.EmbeddedOnly() {
		return embedded(t, names...)
	}
	accounts := make([]*account, len(names))
	for i := range accounts {
		accounts[i] = onReference(t)
	}
	return accounts
}

// onBoth runs a test twice in parallel: once against the embedded PDS and once against the
// reference PDS.
func onBoth(t *testing.T, f func(t *testing.T, a *account)) {
	t.Helper()
	var wg sync.WaitGroup
	wg.Go(func() { t.Run("embedded PDS", func(t *testing.T) { f(t, onEmbedded(t)) }) })
	wg.Go(func() { t.Run("reference PDS", func(t *testing.T) { f(t, onReference(t)) }) })
	wg.Wait()
}

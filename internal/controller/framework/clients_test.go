package framework

import (
	"fmt"
	"testing"

	"k8s.io/client-go/rest"
)

// The client cache is bounded. It evicts the clients of idle workspaces, and keeps the client of a
// workspace that is in use.
func TestClientCacheEvictsIdleWorkspaces(t *testing.T) {
	t.Parallel()
	c, err := NewClients(&rest.Config{Host: "https://127.0.0.1:1"}, true)
	if err != nil {
		t.Fatal(err)
	}
	busy, err := c.Socialweb("busy")
	if err != nil {
		t.Fatal(err)
	}
	for i := range maxCachedClients + 100 {
		if _, err := c.Socialweb(fmt.Sprint("ws-", i)); err != nil {
			t.Fatal(err)
		}
		if again, err := c.Socialweb("busy"); err != nil || again != busy {
			t.Fatalf("the client of a busy workspace was replaced (error: %v)", err)
		}
	}
	if n := c.byWorkspace.Len(); n != maxCachedClients {
		t.Errorf("%d clients are kept, want %d", n, maxCachedClients)
	}
}

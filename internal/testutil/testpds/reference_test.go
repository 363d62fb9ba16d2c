package testpds

import (
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReferenceCallsFsyncOnlyOnRequest(t *testing.T) {
	NeedReference(t)
	dir, err := referencePath()
	require.NoError(t, err)
	const script = `
		const Database = require('better-sqlite3')
		const db = new Database(process.argv[1])
		db.pragma('journal_mode = WAL')
		console.log(db.pragma('synchronous', { simple: true }))`
	const off, full = "0\n", "2\n"
	for fsync, want := range map[bool]string{false: off, true: full} {
		cmd := exec.CommandContext(t.Context(), nodePath(dir), "--eval", script, filepath.Join(t.TempDir(), "store.sqlite"))
		cmd.Dir = dir
		cmd.Env = environment(fsync)
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.Equal(t, want, string(out), "PRAGMA synchronous with fsync = %t", fsync)
	}
}

// TestReferenceSurvivesKill checks that accounts, records and DID documents survive SIGKILL and a
// restart with the same data.
func TestReferenceSurvivesKill(t *testing.T) {
	dir := t.TempDir()
	first := StartReference(t, Options{DataDir: dir, Accounts: []string{"alice", "bob"}})
	if len(first.Accounts) != 2 || first.Accounts[1].Handle != "bob.test" {
		t.Fatalf("accounts = %+v, want alice and bob", first.Accounts)
	}
	alice := first.Accounts[0]
	p := newPeer(t, first)
	p.login("alice")
	if r := p.put("a", `{"description":"kept"}`, ""); r.status != http.StatusOK {
		t.Fatalf("put: %d %s", r.status, r.raw)
	}
	first.Kill()
	first.Stop()

	second := StartReference(t, Options{DataDir: dir, Accounts: []string{"bob", "alice"}})
	if second.URL != first.URL {
		t.Errorf("URL = %s, want %s, which the DID documents contain", second.URL, first.URL)
	}
	if second.Accounts[1] != alice {
		t.Errorf("account = %+v, want %+v", second.Accounts[1], alice)
	}
	q := newPeer(t, second)
	q.login("alice")
	if r := q.read("a"); r.status != http.StatusOK || !strings.Contains(string(r.raw), "kept") {
		t.Errorf("get after restart: %d %s", r.status, r.raw)
	}
	if r := q.fetch(http.MethodGet, second.PLCURL+"/"+alice.DID, "", ""); r.status != http.StatusOK || !strings.Contains(string(r.raw), second.URL) {
		t.Errorf("DID document after restart: %d %s", r.status, r.raw)
	}
}

package repostore

import (
	"fmt"
	"testing"
)

// The hub keeps no state for a workspace after its last repository is removed.
func TestNothingIsLeftOfAWorkspace(t *testing.T) {
	h := NewHub(HubConfig{Replica: "A"})
	for i := range 3 {
		ws := fmt.Sprint("w", i)
		m := MountedRepo{Workspace: ws, Name: "main", Repo: newMemRepo(testDID), Access: AccessRead}
		h.SetRepo(m)
		m.Access = AccessReadWrite
		h.SetRepo(m)
		h.RemoveRepo(ws, "main")
	}
	if len(h.mounts) != 0 || len(h.expected) != 0 || len(h.remounted.Take()) != 0 {
		t.Errorf("got %d workspaces with mounts and %d with expected repositories, want no state", len(h.mounts), len(h.expected))
	}
	// The hub tracks remounted workspaces only while a status publisher is running.
	end := h.remounted.Begin()
	h.remounted.Add("w")
	if got := h.remounted.Take(); len(got) != 1 || got[0] != "w" {
		t.Errorf("remounted workspaces = %q, want w", got)
	}
	h.remounted.Add("w")
	end()
	if got := h.remounted.Take(); len(got) != 0 {
		t.Errorf("remounted workspaces = %q after the publisher stopped, want none", got)
	}
}

package repostore

import (
	"fmt"
	"testing"
)

// Of a workspace that went nothing is kept.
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
		t.Errorf("%d workspaces, %d expected", len(h.mounts), len(h.expected))
	}
	// Who publishes is told.
	end := h.remounted.Begin()
	h.remounted.Add("w")
	if got := h.remounted.Take(); len(got) != 1 || got[0] != "w" {
		t.Errorf("%q", got)
	}
	h.remounted.Add("w")
	end()
	if got := h.remounted.Take(); len(got) != 0 {
		t.Errorf("%q after the end", got)
	}
}

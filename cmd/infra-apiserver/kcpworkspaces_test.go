package main

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/kcp/release"
)

// In this test, the workspace "there" is missing from kcp's list of bound workspaces. Its BINDS
// column must show "no" if the list was read successfully, and "unknown" if reading the list
// failed.
func TestPrintWorkspaces(t *testing.T) {
	all := []release.Workspace{
		{Name: "default", Reporting: 1, Objects: map[string]int{"infras": 1}},
		{Name: "here", Reporting: 2, Objects: map[string]int{"infras": 2, "atprotorepos": 1}},
		{Name: "there", Reporting: 2, Flagged: 2, Objects: map[string]int{"ephemeralinfras": 2}},
	}
	for _, c := range []struct {
		showBindings bool
		listErr      error
		want         string
	}{
		{false, nil, `
WORKSPACE   GONE   INFRAS   EPHEMERALINFRAS   INFRACOLLECTIONS   EPHEMERALINFRACOLLECTIONS   COMPUTECONTRACTS   ATPROTOREPOS
default     0/1    1        0                 0                  0                           0                  0
here        0/2    2        0                 0                  0                           0                  1
there       2/2    0        2                 0                  0                           0                  0
`},
		{true, nil, `
WORKSPACE   BINDS   GONE   INFRAS   EPHEMERALINFRAS   INFRACOLLECTIONS   EPHEMERALINFRACOLLECTIONS   COMPUTECONTRACTS   ATPROTOREPOS
default     own     0/1    1        0                 0                  0                           0                  0
here        yes     0/2    2        0                 0                  0                           0                  1
there       no      2/2    0        2                 0                  0                           0                  0
`},
		{true, errors.New("a shard is unavailable"), `
WORKSPACE   BINDS     GONE   INFRAS   EPHEMERALINFRAS   INFRACOLLECTIONS   EPHEMERALINFRACOLLECTIONS   COMPUTECONTRACTS   ATPROTOREPOS
default     own       0/1    1        0                 0                  0                           0                  0
here        yes       0/2    2        0                 0                  0                           0                  1
there       unknown   2/2    0        2                 0                  0                           0                  0
`},
	} {
		var out bytes.Buffer
		if err := printWorkspaces(&out, all, c.showBindings, map[string]bool{"here": true}, c.listErr); err != nil {
			t.Fatal(err)
		}
		if "\n"+out.String() != c.want {
			t.Errorf("showBindings %t, list error %v: got\n%s\nwant%s", c.showBindings, c.listErr, out.String(), c.want)
		}
	}
}

func TestPrintWorkspacesReportsOrphans(t *testing.T) {
	var out bytes.Buffer
	err := printWorkspaces(&out, []release.Workspace{{Name: "here", Orphans: []string{"mine"}}}, false, nil, nil)
	if want := "workspace here: atprotorepo/mine has orphans"; err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("got %q and error %v, want %q", &out, err, want)
	}
}

// Invalid arguments are rejected before any request is sent.
func TestRefusalsOfKCPRelease(t *testing.T) {
	for _, r := range []refusal{
		{[]string{"kcp", "release"}, []string{"arg"}},
		{[]string{"kcp", "release", "w", "--kubeconfig=/none/such"}, []string{"kubeconfig", "/none/such"}},
		{[]string{"kcp", "workspaces", "--kubeconfig=/none/such"}, []string{"kubeconfig", "/none/such"}},
	} {
		r.check(t)
	}
}

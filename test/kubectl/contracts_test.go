package kubectl

import (
	"strings"
	"testing"
)

// contractsManifest is an Infra whose contracts are given as JSON, in order.
func contractsManifest(contracts ...string) string {
	return `{"apiVersion":"socialweb.computer/v1alpha1","kind":"Infra","metadata":{"name":"contracts"},
"spec":{"contracts":[` + strings.Join(contracts, ",") + `]}}`
}

// recorded returns the contracts in the record, in order, as NAME=STATE.
func (e env) recorded(t *testing.T) string {
	t.Helper()
	var out []string
	list, _ := e.record(t, "contracts")["contracts"].([]any)
	for _, c := range list {
		m, _ := c.(map[string]any)
		name, _ := m["name"].(string)
		state, _ := m["state"].(string)
		out = append(out, name+"="+state)
	}
	return strings.Join(out, " ")
}

// testContracts checks that contracts and secrets are merged by name. It tests both a client-side
// apply and a strategic merge patch. It also checks the following:
//   - `kubectl diff` does not report default values as changes.
//   - An apply keeps the contracts that other clients added.
//   - The record lists the contracts in the same order as the applied manifest.
func testContracts(t *testing.T, e env) {
	t.Cleanup(func() { e.remove(t, "contracts") })
	apply := func(want, record string, contracts ...string) {
		t.Helper()
		if out := e.k.RunIn(t, contractsManifest(contracts...), "apply", "-f", "-"); !strings.Contains(out, want) {
			t.Errorf("apply of %v: %s, want %s", contracts, out, want)
		}
		if got := e.recorded(t); got != record {
			t.Errorf("after apply of %v the record has %q, want %q", contracts, got, record)
		}
	}
	const a, b, c = `{"name":"a"}`, `{"name":"b","state":"Requested","policy":"cheapest"}`, `{"name":"c"}`
	apply("created", "a=staged b=requested", a, b)
	e.settle(t, "contracts")
	rev := e.rev(t)
	apply("unchanged", "a=staged b=requested", a, b)
	if r := e.k.Do(t, contractsManifest(a, b), "diff", "-f", "-"); r.Code != 0 {
		t.Errorf("diff of an unchanged manifest: exit %d, want 0\n%s%s", r.Code, r.Out, r.Err)
	}
	if now := e.rev(t); now != rev {
		t.Errorf("an unchanged apply made a commit: %s, %s", rev, now)
	}
	apply("configured", "b=requested c=staged a=staged", b, c, a)
	apply("configured", "b=requested a=staged", b, a)

	// By default kubectl sends a strategic merge patch.
	e.k.Run(t, "patch", "infra", "contracts", "-p", `{"spec":{"contracts":[{"name":"a","state":"Requested"}]}}`)
	if got := e.recorded(t); !sameWords(got, "b=requested a=requested") {
		t.Errorf("after a patch of one contract: %q, want a and b requested", got)
	}
	if got := e.field(t, "contracts", `.spec.contracts[?(@.name=="b")].policy`); got != "cheapest" {
		t.Errorf("the other contract's policy: %q, want cheapest", got)
	}
	for _, name := range []string{"a", "b"} {
		e.k.Run(t, "patch", "infra", "contracts", "-p", `{"spec":{"secrets":[{"contract":"`+name+`","secretRef":{"name":"of-`+name+`"}}]}}`)
	}
	if got := e.field(t, "contracts", ".spec.secrets[*].secretRef.name"); !sameWords(got, "of-a of-b") {
		t.Errorf("secrets after two patches: %q, want of-a and of-b", got)
	}

	e.k.Run(t, "patch", "infra", "contracts", "-p", `{"spec":{"secrets":[{"contract":"b","$patch":"delete"}]}}`)
	if got := e.field(t, "contracts", ".spec.secrets[*].secretRef.name"); got != "of-a" {
		t.Errorf("secrets after one was deleted: %q, want of-a", got)
	}

	// Another client adds a contract to the record. The next apply must keep that contract.
	e.change(t, "contracts", func(record map[string]any) {
		list, _ := record["contracts"].([]any)
		record["contracts"] = append(list, map[string]any{"name": "theirs", "state": "staged"})
	})
	e.k.RunIn(t, contractsManifest(b, a), "apply", "-f", "-")
	if got := e.field(t, "contracts", ".spec.contracts[*].name"); !sameWords(got, "a b theirs") {
		t.Errorf("contracts after the apply = %q, want a, b and theirs", got)
	}
	// Apply a manifest on the server side, without contract b. The server must remove b, because
	// kubectl applied b earlier. It must keep the other client's contract. Contract a must stay
	// Requested, because a patch set that state and no apply did.
	e.k.RunIn(t, contractsManifest(a), "apply", "--server-side", "--force-conflicts", "-f", "-")
	if got := e.recorded(t); !sameWords(got, "a=requested theirs=staged") {
		t.Errorf("after a server-side apply: %q, want a=requested theirs=staged", got)
	}
}

// sameWords reports whether a and b contain the same words, in any order.
func sameWords(a, b string) bool {
	count := map[string]int{}
	for _, w := range strings.Fields(a) {
		count[w]++
	}
	for _, w := range strings.Fields(b) {
		count[w]--
	}
	for _, n := range count {
		if n != 0 {
			return false
		}
	}
	return true
}

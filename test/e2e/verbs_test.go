//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// Every verb works with kubectl through the aggregator. TestVerbsOfPlainKinds covers the remaining
// kinds.
func TestVerbsOfEveryKind(t *testing.T) {
	for _, kind := range kinds[:len(kinds)-len(plainKinds)] {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			v := verbsOf{kind, plane.Kubectl(t), harness.Name(t)}
			t.Cleanup(func() { v.k.Do(t, "", "delete", kind.resource, "-l", v.label(), "--ignore-not-found") })
			v.create(t)
			v.read(t)
			v.change(t)
			v.status(t)
			v.delete(t)
		})
	}
}

// verbsOf tests the verbs of one kind on the named object.
type verbsOf struct {
	kind
	k    *testkubectl.Kubectl
	name string
}

func (v verbsOf) label() string { return "e2e=" + v.name }

func (v verbsOf) labelled(name string) string {
	return v.manifest(name, fmt.Sprintf(`"labels":{"e2e":%q}`, v.name))
}

func (v verbsOf) get(t *testing.T, path string) string {
	t.Helper()
	return v.k.Run(t, "get", v.short, v.name, "-o", "jsonpath={"+path+"}")
}

func (v verbsOf) create(t *testing.T) {
	v.k.RunIn(t, v.labelled(v.name), "create", "-f", "-")
	if err := v.k.Fails(t, v.labelled(v.name), "create", "-f", "-"); !strings.Contains(err, "AlreadyExists") {
		t.Errorf("a second create returned %s, want AlreadyExists", err)
	}
	v.k.RunIn(t, strings.Replace(v.labelled("x"), `"name":"x"`, `"generateName":"`+v.name+`-"`, 1), "create", "-f", "-")
	v.k.RunIn(t, v.labelled(v.name+"-applied"), "apply", "--server-side", "--field-manager=e2e", "-f", "-")
}

func (v verbsOf) read(t *testing.T) {
	out := v.k.Run(t, "get", v.resource, "-l", v.label(), "-o", "name")
	if got := strings.Fields(out); len(got) != 3 || !strings.HasPrefix(got[0], strings.ToLower(v.kind.name)+".socialweb.computer/"+v.name) {
		t.Errorf("list = %q, want the 3 test objects", out)
	}
	for _, args := range [][]string{
		{"get", v.short, v.name, "-o", "wide"}, {"describe", v.resource, v.name},
		{"get", v.resource + ".v1alpha1.socialweb.computer", v.name}, {"get", "--raw", base + "/" + v.resource + "/" + v.name + "/status"},
	} {
		if out := v.k.Run(t, args...); !strings.Contains(out, v.name) || strings.Contains(out, "<unknown>") {
			t.Errorf("kubectl %v printed %s, want the object's name and no unknown values", args, out)
		}
	}
	v.watch(t)
	if err := v.k.Fails(t, "", "get", v.resource, "--field-selector=spec.nope=1"); !strings.Contains(err, "BadRequest") || !strings.Contains(err, "spec.nope") {
		t.Errorf("an unknown field selector returned %s, want a BadRequest that names the field", err)
	}
}

// watch runs `kubectl get -w` for one object. The output must show only that object, and
// must have a valid AGE column (k/k#49424).
func (v verbsOf) watch(t *testing.T) {
	lines := v.k.Follow(t, "get", v.resource, v.name, "-w", "-L", "seen")
	seen := testkubectl.Expect(t, lines, v.name)
	v.k.Run(t, "label", v.short, v.name+"-applied", "seen=never")
	v.k.Run(t, "label", v.short, v.name, "seen=last")
	seen = append(seen, testkubectl.Expect(t, lines, v.name, "last")...)
	others := func(line string) bool { return !strings.HasPrefix(line, v.name+" ") } // The object can appear several times, because its status is published meanwhile.
	if slices.ContainsFunc(seen[1:], others) || strings.Contains(strings.Join(seen, ""), "<unknown>") {
		t.Errorf("the watch printed %q, want only the named object and no unknown values", seen)
	}
}

func (v verbsOf) change(t *testing.T) {
	path := ".spec." + v.field
	for patch, args := range map[string][]string{
		fmt.Sprintf(`{"spec":{%q:%s}}`, v.field, v.other):                                  {"merge", v.other},
		fmt.Sprintf(`[{"op":"replace","path":"/spec/%s","value":%s}]`, v.field, v.another): {"json", v.another},
	} {
		v.k.Run(t, "patch", v.short, v.name, "--type="+args[0], "-p", patch)
		if got := v.get(t, path); `"`+got+`"` != args[1] {
			t.Errorf("after a %s patch: got %s, want %s", args[0], got, args[1])
		}
	}
	old := v.k.Run(t, "get", v.short, v.name, "-o", "json")
	v.k.Run(t, "label", v.short, v.name, "more=yes")
	v.k.Run(t, "annotate", v.short, v.name, "note=here")
	// A PUT with a stale resourceVersion must fail (kptdev/kpt#3991).
	if err := v.k.Fails(t, old, "replace", "-f", "-"); !strings.Contains(err, "Conflict") {
		t.Errorf("a stale replace returned %s, want Conflict", err)
	}
	// A PUT of the current object must succeed. Retry, because the server may publish the status
	// between the GET and the PUT, which causes a conflict.
	harness.Eventually(t, func(context.Context) error {
		r := v.k.Do(t, v.k.Run(t, "get", v.short, v.name, "-o", "json"), "replace", "-f", "-")
		if r.Code != 0 {
			return fmt.Errorf("a replace: %s", r.Err)
		}
		return nil
	})
	// Applying a field that another manager owns requires --force-conflicts.
	applied := regexp.MustCompile(fmt.Sprintf(`%q:"[^"]*"`, v.field)).
		ReplaceAllString(v.labelled(v.name+"-applied"), fmt.Sprintf(`%q:%s`, v.field, v.other))
	if err := v.k.Fails(t, applied, "apply", "--server-side", "--field-manager=m2", "-f", "-"); !strings.Contains(err, `"e2e"`) {
		t.Errorf("applying another manager's field returned %s, want a conflict with e2e", err)
	}
	v.k.RunIn(t, applied, "apply", "--server-side", "--field-manager=m2", "--force-conflicts", "-f", "-")
	// Only changes to the spec increase the generation.
	before := v.get(t, ".metadata.generation")
	v.k.Run(t, "label", v.short, v.name, "more-")
	if after := v.get(t, ".metadata.generation"); after != before {
		t.Errorf("a label moved generation from %s to %s", before, after)
	}
	unknown := strings.Replace(v.manifest(v.name+"-strict"), `"spec":{`, `"spec":{"nope":1,`, 1)
	if err := v.k.Fails(t, unknown, "apply", "--dry-run=server", "--validate=strict", "-f", "-"); !strings.Contains(err, "nope") {
		t.Errorf("an unknown field returned %s, want an error that names it", err)
	}
}

// status checks that a write to the main resource cannot change the status. It also
// checks that a write to the status subresource changes only the status.
func (v verbsOf) status(t *testing.T) {
	condition := `{"status":{"conditions":[{"type":"E2E","status":"True","reason":"Test","message":"","lastTransitionTime":"2026-01-01T00:00:00Z"}]}}`
	path := `.status.conditions[?(@.type=="E2E")].status`
	v.k.Run(t, "patch", v.short, v.name, "--type=merge", "-p", condition)
	if got := v.get(t, path); got != "" {
		t.Errorf("the main resource accepted a status change: %s", got)
	}
	spec := v.get(t, ".spec."+v.field)
	both := strings.TrimSuffix(condition, "}") + fmt.Sprintf(`,"metadata":{"labels":{"by":"status"}},"spec":{%q:%s}}`, v.field, v.other)
	v.k.Run(t, "patch", v.short, v.name, "--subresource=status", "--type=merge", "-p", both)
	if got := v.get(t, path); got != "True" {
		t.Errorf("condition status = %q, want True", got)
	}
	if got := v.get(t, ".spec."+v.field) + v.get(t, ".metadata.labels.by"); got != spec {
		t.Errorf("a write of the status changed other fields: %s", got)
	}
	v.k.Run(t, "wait", v.short, v.name, "--for=condition=E2E", "--timeout=3m")
}

func (v verbsOf) delete(t *testing.T) {
	v.k.Run(t, "delete", v.short, v.name)
	if err := v.k.Fails(t, "", "get", v.short, v.name); !strings.Contains(err, "NotFound") {
		t.Errorf("get after the deletion returned %s, want NotFound", err)
	}
	v.k.Run(t, "delete", "--raw", base+"/"+v.resource+"?labelSelector=e2e%3D"+v.name) // deletecollection
	v.k.Run(t, "wait", v.resource, "-l", v.label(), "--for=delete", "--timeout=3m")
}

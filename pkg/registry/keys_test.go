package registry

import (
	"context"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	genericregistry "k8s.io/apiserver/pkg/registry/generic/registry"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
)

func TestKeysCarryTheWorkspace(t *testing.T) {
	s := &genericregistry.Store{DefaultQualifiedResource: schema.GroupResource{Group: "g", Resource: "things"}}
	useWorkspaceKeys(s)
	in := func(ws string) context.Context { return workspaces.With(t.Context(), ws) }

	for ws, want := range map[string]string{"default": "/things/default", "w2": "/things/w2", "*": "/things"} {
		if got := s.KeyRootFunc(in(ws)); got != want {
			t.Errorf("root of %q: %q, want %q", ws, got, want)
		}
	}
	if got := s.KeyRootFunc(t.Context()); got != "/things" {
		t.Errorf("root without a workspace = %q, want /things", got)
	}
	got, err := s.KeyFunc(in("w2"), "a")
	if err != nil || got != "/things/w2/a" {
		t.Errorf("key = %q, %v, want /things/w2/a", got, err)
	}
	// A crafted name or workspace must not escape its key prefix.
	for _, c := range []struct{ ws, name string }{
		{"w2", ""}, {"w2", ".."}, {"w2", "../default/a"}, {"w2", "a/b"}, {"w2", "a%2fb"},
		{"*", "a"}, {"", "a"}, {"w2/..", "a"}, {"W2", "a"}, {strings.Repeat("w", 64), "a"},
	} {
		if key, err := s.KeyFunc(in(c.ws), c.name); !apierrors.IsBadRequest(err) {
			t.Errorf("%q in %q: key %q, error %v, want BadRequest", c.name, c.ws, key, err)
		}
	}
	if key, err := s.KeyFunc(t.Context(), "a"); !apierrors.IsBadRequest(err) {
		t.Errorf("without a workspace: key %q, error %v, want BadRequest", key, err)
	}
}

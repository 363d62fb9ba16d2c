package registry

import (
	"path"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
)

// FuzzObjectKeys checks that two objects share a key only if they have the same workspace and name.
// It also checks that an object's key never starts with the key prefix of another workspace.
func FuzzObjectKeys(f *testing.F) {
	for _, s := range [][4]string{
		{"w1", "a", "w2", "a"}, {"w1", "a", "w1", "b"}, {"w1", "a", "w1", "a"}, {"w", "1", "w1", ""}, {"w1", "..", "w2", "."}, {"w1", "../w2/a", "w2", "a"}, {"w1", "a/b", "w1", "a%2Fb"},
		{"w1", "a\x00", "w1", "a"}, {"*", "a", "w1", "a"}, {"", "w1", "w1", "w1"}, {"default", "a", "w1", "a"}, {"w1/w2", "a", "w1", "w2/a"}, {"w1-", "a", "w1", "-a"}, {"W1", "a", "w1", "A"},
		{"w1", "infras", "infras", "w1"}, {"w1", "a.b", "w1", "a"}, {"..", "a", ".", "a"}, {"w1", "é", "w1", "e\u0301"}, {strings.Repeat("w", 63), "a", strings.Repeat("w", 64), "a"},
	} {
		f.Add(s[0], s[1], s[2], s[3])
	}
	gr, prefix := schema.GroupResource{Group: "socialweb.computer", Resource: "infras"}, "/infras"
	f.Fuzz(func(t *testing.T, ws1, name1, ws2, name2 string) {
		one, two := workspaces.With(t.Context(), ws1), workspaces.With(t.Context(), ws2)
		key1, err1 := objectKey(one, gr, prefix, name1)
		key2, err2 := objectKey(two, gr, prefix, name2)
		for _, c := range []struct {
			ws, name, key string
			err           error
		}{{ws1, name1, key1, err1}, {ws2, name2, key2, err2}} {
			switch {
			case c.err != nil && c.key != "":
				t.Fatalf("%q in %q is rejected but has the key %q, want no key", c.name, c.ws, c.key)
			case c.err != nil:
			case c.key != prefix+"/"+c.ws+"/"+c.name || strings.Count(c.key, "/") != 3 || path.Clean(c.key) != c.key || !workspaces.Valid(c.ws):
				t.Fatalf("%q in %q has the key %q, want a clean key in a valid workspace", c.name, c.ws, c.key)
			}
		}
		if err1 != nil || err2 != nil {
			return
		}
		if (key1 == key2) != (ws1 == ws2 && name1 == name2) {
			t.Fatalf("%q in %q and %q in %q have the keys %q and %q, want equal keys only for the same object", name1, ws1, name2, ws2, key1, key2)
		}
		// When the storage lists objects, it appends a slash to the key prefix.
		if strings.HasPrefix(key1, rootKey(two, prefix)+"/") != (ws1 == ws2) {
			t.Fatalf("key %q must be below %q if and only if the workspaces are equal", key1, rootKey(two, prefix))
		}
	})
}

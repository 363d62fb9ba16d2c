package objectdb

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
)

// FuzzKeys builds etcd keys from arbitrary object and record names. The keys must stay within their
// workspace and must never collide. ParseRef must reverse RefOf.
func FuzzKeys(f *testing.F) {
	for _, s := range [][6]string{
		{"w1", "a", "did:plc:x", "w2", "a", "did:plc:x"}, {"w1", "a", "did:plc:x", "w1", "a", "did:plc:y"}, {"w1", "a", "did:web:x%3A1", "w1", "b", "did:web:x"}, {"w1", "w2", "w2", "w2", "w1", "w1"},
		{"w1", "..", "did:plc:..", "w2", ".", ".."}, {"w1", "a~b", "did:plc:x", "w1", "a_b", "did:plc:x"}, {"w1", "self", "did:web:localhost", "w1-2", "self", "did:web:localhost"}, {"w1", "a:b", "did:plc:x:a", "w1", "b", "did:plc:x:a:a"},
	} {
		f.Add(s[0], s[1], s[2], s[3], s[4], s[5])
	}
	k := newKeyspace("/registry/x")
	f.Fuzz(func(t *testing.T, ws1, name1, did1, ws2, name2, did2 string) {
		uri1, ok1 := ParseURI("at://" + did1 + "/computer.socialweb.infra/" + name1)
		uri2, ok2 := ParseURI("at://" + did2 + "/computer.socialweb.infra/" + name2)
		if !ok1 || !ok2 || !workspaces.Valid(ws1) || !workspaces.Valid(ws2) {
			return
		}
		if uri1.RKey != name1 || uri1.DID != did1 || (uri1 == uri2) != (name1 == name2 && did1 == did2) {
			t.Fatalf("%q and %q were parsed as %+v and %+v", did1+"/"+name1, did2+"/"+name2, uri1, uri2)
		}
		seen := map[string]string{}
		for _, o := range []struct {
			ws, name string
			uri      URI
		}{{ws1, name1, uri1}, {ws2, name2, uri2}} {
			ref := RefOf("/infras", o.ws, o.name)
			if got := ParseRef("/infras", ref.Key); got != ref {
				t.Fatalf("%+v was parsed as %+v", ref, got)
			}
			of := keysOf(k, ref, o.uri)
			for what, key := range of {
				who := strings.Join([]string{what, o.ws, o.name, o.uri.DID}, "\x00")
				if strings.HasPrefix(what, "repository") {
					who = strings.Join([]string{what, o.ws, o.uri.DID}, "\x00")
				} else if strings.HasPrefix(what, "object") {
					who = strings.Join([]string{what, o.ws, o.name}, "\x00")
				}
				if before, ok := seen[key]; ok && before != who {
					t.Fatalf("the key %q belongs to both %q and %q", key, before, who)
				}
				seen[key] = who
				if !strings.HasPrefix(key, "/registry/x/") || !strings.Contains(key, "/"+o.ws+"/") {
					t.Fatalf("the %s key of %q in %q is %q, want a key in that workspace", what, o.name, o.ws, key)
				}
			}
		}
		// The prefixes that one workspace lists and watches must not match another workspace's
		// keys.
		if ws1 == ws2 {
			return
		}
		for _, prefix := range []string{k.Views() + RefOf("/infras", ws2, "").Key, k.UIDs("infras", ws2, did2), k.Fence(ws2, "")} {
			for what, key := range keysOf(k, RefOf("/infras", ws1, name1), uri1) {
				if strings.HasPrefix(key, prefix) {
					t.Fatalf("%s of %q in %q is below %q", what, name1, ws1, prefix)
				}
			}
		}
	})
}

// keysOf returns all etcd keys of an object and its record.
func keysOf(k Keyspace, ref Ref, u URI) map[string]string {
	return map[string]string{
		"object view": k.View(ref), "object intent": k.Intent(ref), "object closing": k.Closing(ref.Workspace, ref.Name, types.UID("u")),
		"record uid": k.UID("infras", ref.Workspace, u.DID, u.RKey), "record detached": k.Detached("infras", ref.Workspace, u.DID, u.RKey),
		"repository fence": k.Fence(ref.Workspace, u.DID), "repository watermark": k.Watermark(ref.Workspace, u.DID),
	}
}

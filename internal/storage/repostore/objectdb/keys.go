package objectdb

import (
	"crypto/sha256"
	"encoding/hex"
	"path"
	"strings"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// Keyspace is where things lie in etcd, below one prefix:
//
//	views/<resource>/<workspace>/<name>              the objects (a cache of the repository, but for the private part)
//	uids/<resource>/<workspace>/<did>/<rkey>         identity: which object a record is
//	intents/<resource>/<workspace>/<name>            the open intent of an object's record
//	tombstones/                                      of versions before, for a day: nobody reads them
//	detached/<resource>/<workspace>/<did>/<rkey>     records that were unbound or retained
//	fences/<workspace>/<did>                         the fence of a repository
//	horizons/<workspace>/<did>                       its horizon
//	closing/<workspace>/<name>/<uid>                 AtprotoRepos and collections that are being deleted
type Keyspace struct{ Prefix string }

func newKeyspace(prefix string) Keyspace { return Keyspace{path.Join("/", prefix)} }

// Views is the prefix of all objects, to which their storage keys are appended.
func (k Keyspace) Views() string { return k.Prefix + "/views" }

// View is the key of an object: ref.Key begins with "/<resource>/".
func (k Keyspace) View(ref Ref) string { return k.Views() + ref.Key }

// Intents is the prefix of all intents.
func (k Keyspace) Intents() string { return k.Prefix + "/intents/" }

// Intent is the key of the intent of an object's record.
func (k Keyspace) Intent(ref Ref) string { return k.Prefix + "/intents" + ref.Key }

// UIDs is the prefix of the identities of a repository's records.
func (k Keyspace) UIDs(resource, ws, did string) string {
	return k.Prefix + "/uids/" + resource + "/" + ws + "/" + did + "/"
}

// UID is the key of a record's identity: a DID holds no slash, and neither does an rkey.
func (k Keyspace) UID(resource, ws, did, rkey string) string {
	return k.UIDs(resource, ws, did) + rkey
}

// Detached is the key of a detached record.
func (k Keyspace) Detached(resource, ws, did, rkey string) string {
	return k.Prefix + "/detached/" + resource + "/" + ws + "/" + did + "/" + rkey
}

// Fence is the key of a repository's fence.
func (k Keyspace) Fence(ws, did string) string { return k.Prefix + "/fences/" + ws + "/" + did }

// Watermark is the key of a repository's horizon.
func (k Keyspace) Watermark(ws, did string) string { return k.Prefix + "/horizons/" + ws + "/" + did }

// Closing is the key that an AtprotoRepo or a collection has while it is being deleted.
func (k Keyspace) Closing(ws, name string, uid types.UID) string {
	return k.Prefix + "/closing/" + ws + "/" + name + "/" + string(uid)
}

// Ref names an object of one resource: its workspace, its name and the
// storage key that both make.
type Ref struct {
	Workspace, Name string
	Key             string // "/<resource>/<workspace>/<name>"
}

// ParseRef reads a storage key below resourcePrefix. A key with one segment has
// no workspace, and so no repository.
func ParseRef(resourcePrefix, key string) Ref {
	rest := strings.TrimPrefix(strings.TrimPrefix(key, resourcePrefix), "/")
	ws, name, found := strings.Cut(rest, "/")
	if !found {
		ws, name = "", rest
	}
	return Ref{Workspace: ws, Name: name, Key: key}
}

// RefOf an object by its name.
func RefOf(resourcePrefix, ws, name string) Ref {
	return Ref{Workspace: ws, Name: name, Key: strings.TrimSuffix(resourcePrefix, "/") + "/" + ws + "/" + name}
}

// URI names a record: at://<did>/<collection>/<rkey>.
type URI struct {
	DID string
	atproto.Key
}

// URIOf a record by its account and its key.
func URIOf(did string, key atproto.Key) URI { return URI{did, key} }

// String is the AT URI; "" of the zero one.
func (u URI) String() string {
	if u.DID == "" {
		return ""
	}
	return "at://" + u.DID + "/" + u.Path()
}

// ParseURI reads an AT URI of a record; ok is false for anything else.
func ParseURI(s string) (u URI, ok bool) {
	rest, found := strings.CutPrefix(s, "at://")
	parts := strings.Split(rest, "/")
	if !found || len(parts) != 3 || parts[0] == "" || parts[1] == "" || parts[2] == "" {
		return URI{}, false
	}
	return URI{parts[0], atproto.Key{Collection: parts[1], RKey: parts[2]}}, true
}

// NameOf is the object name under which a record is served that no object has
// bound: its rkey where that is a DNS-1123 subdomain, else "r-" and the first 12
// hex digits of its sha256. A created object's rkey is its name, so both agree.
func NameOf(rkey string) string {
	if len(validation.IsDNS1123Subdomain(rkey)) == 0 {
		return rkey
	}
	sum := sha256.Sum256([]byte(rkey))
	return "r-" + hex.EncodeToString(sum[:])[:12]
}

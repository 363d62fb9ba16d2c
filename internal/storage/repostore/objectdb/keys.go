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

// Keyspace defines the layout of the etcd keys below one prefix:
//
//	views/<resource>/<workspace>/<name>              the objects (a cache of the repository, except for the private part)
//	uids/<resource>/<workspace>/<did>/<rkey>         the identity that maps a record to its object
//	intents/<resource>/<workspace>/<name>            the open intent of an object's record
//	tombstones/                                      unused; earlier versions wrote keys here that expire after a day
//	detached/<resource>/<workspace>/<did>/<rkey>     records that were unbound or retained
//	fences/<workspace>/<did>                         the fence of a repository
//	horizons/<workspace>/<did>                       the watermark of a repository
//	closing/<workspace>/<name>/<uid>                 AtprotoRepos and collections that are being deleted
type Keyspace struct{ Prefix string }

func newKeyspace(prefix string) Keyspace { return Keyspace{path.Join("/", prefix)} }

// Views returns the etcd prefix of all views. The key of a view is this prefix followed by the
// object's storage key.
func (k Keyspace) Views() string { return k.Prefix + "/views" }

// View returns the key of an object's view. ref.Key begins with "/<resource>/".
func (k Keyspace) View(ref Ref) string { return k.Views() + ref.Key }

// Intents is the prefix of all intents.
func (k Keyspace) Intents() string { return k.Prefix + "/intents/" }

// Intent returns the etcd key of the intent that locks an object's record.
func (k Keyspace) Intent(ref Ref) string { return k.Prefix + "/intents" + ref.Key }

// UIDs is the prefix of the identities of a repository's records.
func (k Keyspace) UIDs(resource, ws, did string) string {
	return k.Prefix + "/uids/" + resource + "/" + ws + "/" + did + "/"
}

// UID returns the key of a record's identity. The key is unambiguous, because neither a DID nor a
// record key contains a slash.
func (k Keyspace) UID(resource, ws, did, rkey string) string {
	return k.UIDs(resource, ws, did) + rkey
}

// Detached is the key of a detached record.
func (k Keyspace) Detached(resource, ws, did, rkey string) string {
	return k.Prefix + "/detached/" + resource + "/" + ws + "/" + did + "/" + rkey
}

// Fence is the key of a repository's fence.
func (k Keyspace) Fence(ws, did string) string { return k.Prefix + "/fences/" + ws + "/" + did }

// Watermark returns the key of a repository's watermark.
func (k Keyspace) Watermark(ws, did string) string { return k.Prefix + "/horizons/" + ws + "/" + did }

// Closing returns the key that marks an AtprotoRepo or a collection as being deleted.
func (k Keyspace) Closing(ws, name string, uid types.UID) string {
	return k.Prefix + "/closing/" + ws + "/" + name + "/" + string(uid)
}

// Ref identifies an object of one resource by its workspace, its name and its storage key.
type Ref struct {
	Workspace, Name string
	Key             string // "/<resource>/<workspace>/<name>"
}

// ParseRef parses a storage key below resourcePrefix. A key with one segment has no workspace, and
// therefore no repository.
func ParseRef(resourcePrefix, key string) Ref {
	rest := strings.TrimPrefix(strings.TrimPrefix(key, resourcePrefix), "/")
	ws, name, found := strings.Cut(rest, "/")
	if !found {
		ws, name = "", rest
	}
	return Ref{Workspace: ws, Name: name, Key: key}
}

// RefOf returns the Ref of the named object.
func RefOf(resourcePrefix, ws, name string) Ref {
	return Ref{Workspace: ws, Name: name, Key: strings.TrimSuffix(resourcePrefix, "/") + "/" + ws + "/" + name}
}

// URI names a record: at://<did>/<collection>/<rkey>.
type URI struct {
	DID string
	atproto.Key
}

// URIOf returns the URI of an account's record.
func URIOf(did string, key atproto.Key) URI { return URI{did, key} }

// String returns the AT URI, or "" for the zero value.
func (u URI) String() string {
	if u.DID == "" {
		return ""
	}
	return "at://" + u.DID + "/" + u.Path()
}

// ParseURI parses the AT URI of a record. ok is false for any other string.
func ParseURI(s string) (u URI, ok bool) {
	rest, found := strings.CutPrefix(s, "at://")
	parts := strings.Split(rest, "/")
	if !found || len(parts) != 3 || parts[0] == "" || parts[1] == "" || parts[2] == "" {
		return URI{}, false
	}
	return URI{parts[0], atproto.Key{Collection: parts[1], RKey: parts[2]}}, true
}

// NameOf returns the object name for a record that no user has bound. The name is the record key if
// the key is a DNS-1123 subdomain. Otherwise it is "r-" followed by the first 12 hex digits of the
// key's SHA-256 hash. An object that is created through the API uses its name as the record key, so
// NameOf returns that name again.
func NameOf(rkey string) string { return PrefixedName("", rkey) }

// PrefixedName is like NameOf, but begins the name with a collection's prefix. It also uses the
// hash if the name would otherwise be too long.
func PrefixedName(prefix, rkey string) string {
	if len(validation.IsDNS1123Subdomain(rkey)) == 0 && len(prefix+rkey) <= validation.DNS1123SubdomainMaxLength {
		return prefix + rkey
	}
	sum := sha256.Sum256([]byte(rkey))
	return prefix + "r-" + hex.EncodeToString(sum[:])[:12]
}

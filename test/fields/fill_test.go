package fields

import (
	"encoding/json"
	"math"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// samples has a valid value for each field that refuses the default of its type. A list gets the value as its only item.
var samples = map[string]any{
	"state": "Requested", "replace": "OnChange", "powerState": "Stopped", "onPowerOff": "Stop", "computeKind": "vm",
	"bidderDids": "did:web:a.example", "denyBidderDids": "did:web:b.example",
	"sshAuthorizedKeys": "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJp4UeYmwH1nXhKeRxwgMWRQ3xsRCEpkuGhLOKBZ4mQm",
	"architecture":      "arm64", "isolation": "vm", "resources.cpu": "2",
	"data.paths": "/srv", "data.exclude": "/srv/cache", "data.from": "none", "data.prepare": "#!/bin/sh",
}

// leaf is a field that has no fields of its own.
type leaf struct {
	// path has the JSON names that lead to it, such as "data.paths". It has no index.
	path string
	// valid is its value in the filled contract, and invalid is a value that validation must refuse, or nil.
	valid, invalid any
	isList         bool
	// ofSize returns a value with a length or a magnitude of up to maxSize. It is nil if the field has a format.
	ofSize  func(size int) any
	maxSize int
}

// fill returns the JSON form of a type with all fields set, and appends those fields to leaves.
func fill(t reflect.Type, path string, inList bool, leaves *[]leaf) any {
	l := leaf{path: path, isList: inList}
	switch {
	case t == reflect.TypeFor[resource.Quantity]():
		l.valid, l.invalid = "1Gi", "-1"
	case t.Kind() == reflect.Pointer:
		return fill(t.Elem(), path, inList, leaves)
	case t.Kind() == reflect.Slice:
		return []any{fill(t.Elem(), path, true, leaves)}
	case t.Kind() == reflect.Struct:
		object := map[string]any{}
		for f := range t.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			object[name] = fill(f.Type, strings.TrimPrefix(path+"."+name, "."), false, leaves)
		}
		return object
	case t.Kind() == reflect.Bool:
		l.valid = true
	case t.Kind() == reflect.String:
		l.valid, l.invalid = "a", strings.Repeat("a", 1<<20)
		l.ofSize, l.maxSize = func(size int) any { return strings.Repeat("a", size) }, 1<<20
	default:
		l.valid, l.invalid = 60, -1
		l.ofSize, l.maxSize = func(size int) any { return size }, math.MaxInt32
	}
	if sample, found := samples[path]; found {
		l.valid, l.ofSize = sample, nil
	}
	*leaves = append(*leaves, l)
	return l.valid
}

// filled returns a contract with all fields set, in its JSON form.
func filled() (contract map[string]any, leaves []leaf) {
	return fill(reflect.TypeFor[v1alpha1.Contract](), "", false, &leaves).(map[string]any), leaves
}

// parentIn returns the object that has the field, or nil, and the field's name. In a list, it follows the first item.
func (l leaf) parentIn(object map[string]any) (parent map[string]any, name string) {
	names := strings.Split(l.path, ".")
	for _, name := range names[:len(names)-1] {
		child := object[name]
		if list, _ := child.([]any); len(list) > 0 {
			child = list[0]
		}
		object, _ = child.(map[string]any)
	}
	return object, names[len(names)-1]
}

// in returns the field's value in an object, or nil.
func (l leaf) in(object map[string]any) any {
	parent, name := l.parentIn(object)
	return parent[name]
}

// set changes the field in an object. The value nil removes it.
func (l leaf) set(object map[string]any, value any) map[string]any {
	parent, name := l.parentIn(object)
	switch {
	case value == nil:
		delete(parent, name)
	case l.isList:
		parent[name] = []any{value}
	default:
		parent[name] = value
	}
	return object
}

// convert copies a value through JSON.
func convert[T any](t *testing.T, from any) (to T) {
	t.Helper()
	text, err := json.Marshal(from)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &to))
	return to
}

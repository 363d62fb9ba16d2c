// Package kcp contains the manifests for serving the API through kcp: the provider workspace's
// manifests and examples for tenants. The schemas and the APIExport are generated from the API types
// by hack/kcpschemas.
package kcp

import (
	"embed"
	"fmt"
	"io/fs"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"socialweb.computer/infra-apiserver/internal/util/manifest"
)

// Files contains the manifests in this directory, by relative path.
//
//go:embed *.yaml apiresourceschemas/*.yaml examples/*.yaml
var Files embed.FS

// provider lists the manifests of the provider workspace. Each manifest comes after the manifests
// that it refers to.
var provider = []string{
	"infraendpointslice-crd.yaml", "infraendpointslice.yaml", "cachedresource.yaml",
	"apiresourceschemas/*.yaml",
	"maximal-permission-policy.yaml", "bind.yaml", "server.yaml",
	"apiexport.yaml", "workspacetype.yaml",
}

// Provider returns the objects of the provider workspace in the order in which they must be
// applied. Each object comes after the objects that it refers to. The caller may modify the
// returned objects.
func Provider() ([]*unstructured.Unstructured, error) {
	var out []*unstructured.Unstructured
	for _, pattern := range provider {
		names, err := fs.Glob(Files, pattern)
		if err != nil {
			return nil, fmt.Errorf("manifests %s: %w", pattern, err)
		}
		for _, name := range names {
			objects, err := Objects(name)
			if err != nil {
				return nil, err
			}
			out = append(out, objects...)
		}
	}
	return out, nil
}

// Objects returns the objects in the named file, in order.
func Objects(name string) ([]*unstructured.Unstructured, error) {
	return manifest.Read(Files, name)
}

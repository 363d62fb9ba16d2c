// Package chart renders the Helm chart, and generates the manifests of the kustomization from the
// chart.
package chart

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
)

const (
	// Namespace is where the kustomization installs the server.
	Namespace = "infra-system"
	// Image and externalEtcd are placeholders that the user must replace.
	Image        = "registry.example.com/infra-apiserver:latest"
	externalEtcd = "https://etcd.example.com:2379"

	// chartDir is relative to the directory of the manifests.
	chartDir = "helm/infra-apiserver"
	written  = "# Written by `make generate` from the Helm chart.\n"
)

// Values contains the values of a Helm chart.
type Values = map[string]any

// parts lists the directories of the kustomization. Each element names the files in one directory
// and the Helm values with which they are rendered.
var parts = []struct {
	dir    string
	files  []string // If it is nil, the rendered files that no earlier part has are included.
	values Values
}{
	{"namespaces", []string{"namespaces.yaml"}, nil},
	{"base", nil, Values{"etcd": Values{"enabled": false}, "externalEtcd": Values{"servers": externalEtcd}}},
	{"components/etcd", []string{"etcd.yaml"}, nil},
	{"backup-volume", []string{"backups.yaml"}, Values{"backups": Values{"enabled": true}}},
	{"components/gateway", []string{"gateway.yaml"}, Values{"gateway": Values{"enabled": true}}},
	{"components/cert-manager", []string{"cert-manager.yaml"}, Values{"certManager": Values{"enabled": true}}},
}

// Render renders the chart below dir as `helm template` does, and returns a map from file name to
// content. If the Helm values specify no image, Render uses the constant Image.
func Render(dir, namespace string, values Values) (map[string]string, error) {
	chart, err := loader.LoadDir(filepath.Join(dir, chartDir))
	if err != nil {
		return nil, fmt.Errorf("chart: %w", err)
	}
	all := Values{"image": Image}
	for k, v := range values {
		all[k] = v
	}
	release := common.ReleaseOptions{Name: "r", Namespace: namespace, Revision: 1, IsInstall: true}
	given, err := util.ToRenderValues(chart, all, release, common.DefaultCapabilities)
	if err != nil {
		return nil, fmt.Errorf("values: %w", err)
	}
	rendered, err := engine.Render(chart, given)
	if err != nil {
		return nil, fmt.Errorf("chart: %w", err)
	}
	out := map[string]string{}
	for name, text := range rendered {
		if strings.HasSuffix(name, ".yaml") && strings.TrimSpace(text) != "" {
			out[path.Base(name)] = text
		}
	}
	return out, nil
}

// Files returns the kustomization's generated files by path.
func Files(dir string) (map[string]string, error) {
	out := map[string]string{}
	var taken []string
	for _, p := range parts {
		rendered, err := Render(dir, Namespace, p.values)
		if err != nil {
			return nil, err
		}
		for name, text := range rendered {
			if p.files == nil && !slices.Contains(taken, name) || slices.Contains(p.files, name) {
				out[p.dir+"/"+name] = written + tidy(text)
			}
		}
		taken = append(taken, p.files...)
	}
	return out, nil
}

// tidy removes the empty lines, trailing spaces and leading separator that template actions leave
// behind.
func tidy(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if line = strings.TrimRight(line, " \n"); line != "" && (line != "---" || out.Len() > 0) {
			out.WriteString(line + "\n")
		}
	}
	return out.String()
}

// Write writes the kustomization's generated files below dir.
func Write(dir string) error {
	files, err := Files(dir)
	if err != nil {
		return err
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, filepath.FromSlash(name)), []byte(text), 0o644); err != nil { //nolint:gosec // files of the repository
			return fmt.Errorf("write: %w", err)
		}
	}
	return nil
}

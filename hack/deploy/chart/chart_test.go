package chart

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/yaml"
)

// deployed is the directory that contains the chart and the kustomization.
const deployed = "../../../artifacts/deploy"

// variants lists the supported installations, each with its kustomize components and the equivalent
// Helm values.
var variants = []struct {
	name       string
	components []string
	values     Values
}{
	{"default", []string{"etcd"}, nil},
	{"external etcd", []string{"external-etcd"}, withExternalEtcd()},
	{"cert-manager", []string{"etcd", "cert-manager"}, Values{"certManager": Values{"enabled": true}}},
	{"backups", []string{"etcd", "backups"}, withBackups()},
	{"gateway", []string{"etcd", "gateway"}, Values{"gateway": Values{"enabled": true}}},
	{"database", []string{"database"}, withDatabase()},
	{"database and cert-manager", []string{"cert-manager", "database"}, set(withDatabase(), "certManager.enabled", true)},
	{"both", []string{"cert-manager", "external-etcd"}, set(withExternalEtcd(), "certManager.enabled", true)},
}

func withExternalEtcd() Values {
	return Values{"etcd": Values{"enabled": false}, "externalEtcd": Values{"servers": externalEtcd}}
}

func withBackups() Values { return Values{"backups": Values{"enabled": true}} }

func withDatabase() Values {
	return Values{"database": Values{"secretName": "infra-apiserver-database"}}
}

// set stores a value under the given name, which may have the form group.key.
func set(values Values, name string, value any) Values {
	group, key, nested := strings.Cut(name, ".")
	if !nested {
		values[name] = value
		return values
	}
	inner, _ := values[group].(Values)
	if inner == nil {
		inner = Values{}
		values[group] = inner
	}
	inner[key] = value
	return values
}

// The generated files must match the chart, and no obsolete generated file may remain.
func TestFilesAreUpToDate(t *testing.T) {
	files, err := Files(deployed)
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"namespaces", "backup-volume", "base", "components/etcd", "components/backups", "components/gateway", "components/cert-manager"} {
		found, err := filepath.Glob(filepath.Join(deployed, dir, "*.yaml"))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range found {
			got, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			name = dir + "/" + filepath.Base(name)
			if want, ok := files[name]; ok && want != string(got) || !ok && strings.HasPrefix(string(got), written) {
				t.Errorf("%s is not up to date: run make generate, or delete it", name)
			}
			delete(files, name)
		}
	}
	for name := range files {
		t.Errorf("%s is missing: run make generate", name)
	}
}

// Kustomize and Helm must produce the same objects. The Namespace is an exception, because Helm
// creates it outside the chart.
func TestSameObjects(t *testing.T) {
	for _, v := range variants {
		t.Run(v.name, func(t *testing.T) {
			got := kustomize(t, v.components...)
			delete(got, "v1 Namespace /"+Namespace)
			compare(t, got, helm(t, v.values))
		})
	}
	t.Run("the example", func(t *testing.T) {
		compare(t, build(t, filesys.MakeFsOnDisk(), filepath.Join(deployed, "default")), installation(t, "etcd"))
	})
}

// kustomize returns an installation with the objects that are applied separately.
func kustomize(t *testing.T, components ...string) map[string]any {
	t.Helper()
	all := installation(t, components...)
	maps.Copy(all, build(t, filesys.MakeFsOnDisk(), filepath.Join(deployed, "namespaces")))
	if slices.Contains(components, "backups") {
		maps.Copy(all, build(t, filesys.MakeFsOnDisk(), filepath.Join(deployed, "backup-volume")))
	}
	return all
}

// installation builds the base kustomization with the given components.
func installation(t *testing.T, components ...string) map[string]any {
	t.Helper()
	const dir = "../../artifacts/deploy/"
	return kustomizeText(t, "resources: ["+dir+"base]\ncomponents: ["+dir+"components/"+strings.Join(components, ", "+dir+"components/")+"]\n")
}

// kustomizeText writes text to a kustomization.yaml file and builds it. That file is two
// directories below the root of a simulated checkout, so "../.." in the text refers to the root.
func kustomizeText(t *testing.T, text string) map[string]any {
	t.Helper()
	memory := filesys.MakeFsInMemory()
	err := filepath.WalkDir(deployed, func(name string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		below, err := filepath.Rel(deployed, name)
		if err != nil {
			return err
		}
		return memory.WriteFile("/artifacts/deploy/"+filepath.ToSlash(below), content)
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := memory.WriteFile("/deploy/mine/kustomization.yaml", []byte(text)); err != nil {
		t.Fatal(err)
	}
	return build(t, memory, "/deploy/mine")
}

func build(t *testing.T, fs filesys.FileSystem, dir string) map[string]any {
	t.Helper()
	built, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(fs, dir)
	if err != nil {
		t.Fatal(err)
	}
	text, err := built.AsYaml()
	if err != nil {
		t.Fatal(err)
	}
	return split(t, string(text))
}

// helm validates the values against the chart's schema, and then renders the chart.
func helm(t *testing.T, values Values) map[string]any {
	t.Helper()
	rendered, err := Render(deployed, Namespace, values)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]any{}
	for _, text := range rendered {
		maps.Copy(out, split(t, text))
	}
	return out
}

// split parses YAML documents, and returns the objects by API version, kind, namespace and name.
func split(t *testing.T, text string) map[string]any {
	t.Helper()
	out := map[string]any{}
	for part := range strings.SplitSeq("\n"+text, "\n---") {
		var tree map[string]any
		if err := yaml.UnmarshalStrict([]byte(part), &tree); err != nil {
			t.Fatalf("%v in:\n%s", err, part)
		}
		if tree == nil {
			continue
		}
		meta, _ := tree["metadata"].(map[string]any)
		namespace, _ := meta["namespace"].(string)
		id := fmt.Sprintf("%v %v %s/%v", tree["apiVersion"], tree["kind"], namespace, meta["name"])
		if out[id] != nil {
			t.Errorf("%s is defined twice", id)
		}
		out[id] = tree
	}
	return out
}

func compare(t *testing.T, got, want map[string]any) {
	t.Helper()
	if len(want) < 15 {
		t.Errorf("got %d objects, want at least 15", len(want))
	}
	if d := cmp.Diff(slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got))); d != "" {
		t.Errorf("objects (-want +got):\n%s", d)
	}
	for id := range want {
		if d := cmp.Diff(want[id], got[id]); got[id] != nil && d != "" {
			t.Errorf("%s (-want +got):\n%s", id, d)
		}
	}
}

func text(t *testing.T, objects map[string]any) string {
	t.Helper()
	b, err := json.Marshal(objects)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

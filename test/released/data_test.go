package released

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
)

func TestMain(m *testing.M) { testdev.Main(m) }

// The current server must be able to read all data that any published version stored. The API
// routes and fields of every published version must still exist.
func TestReleasedDataAndAPI(t *testing.T) { testReleases(t, false) }

func testReleases(t *testing.T, postgres bool) {
	found, err := os.ReadDir(".")
	if err != nil || len(found) == 0 {
		t.Fatalf("no releases: %v", err)
	}
	for _, release := range found {
		if !release.IsDir() {
			continue
		}
		t.Run(release.Name(), func(t *testing.T) { testRelease(t, release.Name(), postgres) })
	}
}

func testRelease(t *testing.T, from string, postgres bool) {
	dir := t.TempDir()
	unpack(t, filepath.Join(from, "data.tar.gz"), dir)
	d := testdev.Start(t, testdev.Options{DataDir: filepath.Join(dir, "data"), Postgres: postgres})
	client, err := dynamic.NewForConfig(d.Config)
	if err != nil {
		t.Fatal(err)
	}
	var stored unstructured.UnstructuredList
	read(t, filepath.Join(from, "objects.json"), &stored)
	for i := range stored.Items {
		wantObject(t, client, &stored.Items[i])
	}

	documents, err := filepath.Glob(filepath.Join(from, "*.openapi.json.gz"))
	if err != nil || len(documents) == 0 {
		t.Fatalf("no OpenAPI documents: %v", err)
	}
	for _, document := range documents {
		group := strings.TrimSuffix(filepath.Base(document), ".openapi.json.gz")
		body, err := d.Client.Discovery().RESTClient().Get().AbsPath("/openapi/v3/apis", group, "v1alpha1").DoRaw(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var was, is openAPI
		read(t, document, &was)
		if err := json.Unmarshal(body, &is); err != nil {
			t.Fatal(err)
		}
		is.wantAll(t, &was)
	}
}

// wantObject checks that the server still returns an object with the same identity and spec as the
// old copy in the argument was. It ignores most of the status, which may change.
func wantObject(t *testing.T, client dynamic.Interface, was *unstructured.Unstructured) {
	t.Helper()
	resource := map[string]string{
		"Infra": "infras", "EphemeralInfra": "ephemeralinfras", "InfraCollection": "infracollections",
		"ComputeContract": "computecontracts", "AtprotoRepo": "atprotorepos",
		"ComputeOffer": "computeoffers", "ManagedDeployment": "manageddeployments",
	}[was.GetKind()]
	gv, err := schema.ParseGroupVersion(was.GetAPIVersion())
	if err != nil {
		t.Fatal(err)
	}
	is, err := client.Resource(gv.WithResource(resource)).Get(t.Context(), was.GetName(), metav1.GetOptions{})
	if err != nil {
		t.Errorf("%s %s: %v", was.GetKind(), was.GetName(), err)
		return
	}
	if was.GetKind() == "AtprotoRepo" { // the PDS of a dev server may have another port each time
		unstructured.RemoveNestedField(was.Object, "spec", "pds")
	}
	for _, path := range [][]string{
		{"metadata", "uid"}, {"metadata", "labels"}, {"metadata", "finalizers"}, {"spec"},
		{"status", "record", "uri"}, {"status", "winner"}, {"status", "endpoint"}, {"status", "losses"},
	} {
		a, had, _ := unstructured.NestedFieldNoCopy(was.Object, path...)
		b, _, _ := unstructured.NestedFieldNoCopy(is.Object, path...)
		if had {
			wantWithin(t, fmt.Sprintf("%s %s: %v", was.GetKind(), was.GetName(), path), a, b)
		}
	}
}

// wantWithin compares a value from a published version (was) with the current value (is). Every old
// field must be unchanged, but the current value may have additional fields.
func wantWithin(t *testing.T, at string, was, is any) {
	t.Helper()
	switch was := was.(type) {
	case map[string]any:
		is, _ := is.(map[string]any)
		for k, v := range was {
			wantWithin(t, at+"."+k, v, is[k])
		}
	case []any:
		is, _ := is.([]any)
		if len(is) != len(was) {
			t.Errorf("%s = %v, want the released value %v", at, is, was)
			return
		}
		for i := range was {
			wantWithin(t, fmt.Sprintf("%s[%d]", at, i), was[i], is[i])
		}
	default:
		if is != was {
			t.Errorf("%s = %v, want the released value %v", at, is, was)
		}
	}
}

type openAPI struct {
	Paths      map[string]map[string]any
	Components struct {
		Schemas map[string]struct {
			Properties map[string]struct{ Type string }
		}
	}
}

func (is *openAPI) wantAll(t *testing.T, was *openAPI) {
	t.Helper()
	for path, verbs := range was.Paths {
		for verb := range verbs {
			if is.Paths[path][verb] == nil {
				t.Errorf("%s %s is gone", verb, path)
			}
		}
	}
	fields := 0
	for name, s := range was.Components.Schemas {
		for field, had := range s.Properties {
			fields++
			if now, ok := is.Components.Schemas[name].Properties[field]; !ok || now != had {
				t.Errorf("%s.%s = %+v, want the released schema %+v", name, field, now, had)
			}
		}
	}
	if len(was.Paths) < 8 || fields < 100 {
		t.Errorf("the release had %d routes and %d fields, want at least 8 and 100: the OpenAPI document is incomplete", len(was.Paths), fields)
	}
}

// open opens a file, and decompresses it if its name ends in .gz.
func open(t *testing.T, name string) io.Reader {
	t.Helper()
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	if filepath.Ext(name) != ".gz" {
		return f
	}
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	return z
}

func read(t *testing.T, name string, to any) {
	t.Helper()
	if err := json.NewDecoder(open(t, name)).Decode(to); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

func unpack(t *testing.T, name, dir string) {
	t.Helper()
	archive := tar.NewReader(open(t, name))
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		if !filepath.IsLocal(h.Name) || !slices.Contains([]byte{tar.TypeDir, tar.TypeReg}, h.Typeflag) {
			t.Fatalf("%s contains the unexpected entry %s", name, h.Name)
		}
		to := filepath.Join(dir, h.Name)
		if h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(to, 0o700)
		} else if content, rerr := io.ReadAll(archive); rerr == nil {
			err = os.WriteFile(to, content, 0o600)
		} else {
			err = rerr
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

package health

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	hosting "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ownManifest matches a manifest of this project's kinds, up to the end of its document, code block or here-document.
var ownManifest = regexp.MustCompile(`(?ms)^apiVersion: (?:hosting\.)?socialweb\.computer/v1alpha1$.*?(?:\n---|\nEOF|\n\x60{3}|\z)`)

func ownScheme(t *testing.T) *runtime.Scheme {
	t.Helper()
	scheme := runtime.NewScheme()
	require.NoError(t, v1alpha1.AddToScheme(scheme))
	require.NoError(t, hosting.AddToScheme(scheme))
	return scheme
}

// requireContained fails unless every value of a manifest is equal to the stored one.
func requireContained(t *testing.T, path string, written, stored any) {
	t.Helper()
	switch w := written.(type) {
	case map[string]any:
		require.IsType(t, w, stored, path)
		for key, value := range w {
			requireContained(t, path+"."+key, value, stored.(map[string]any)[key])
		}
	case []any:
		require.IsType(t, w, stored, path)
		for i, value := range w {
			requireContained(t, fmt.Sprintf("%s[%d]", path, i), value, stored.([]any)[i])
		}
	default:
		require.Equal(t, written, stored, path)
	}
}

// A value that the server stores in another form is OutOfSync in Argo CD, unless the user has changed its settings.
func TestExamplesReadBackUnchanged(t *testing.T) {
	scheme, checked := ownScheme(t), 0
	for _, pattern := range []string{"README.md", "docs/*.md", "docs/*/*.md", "examples/*.yaml", "artifacts/example/*.yaml", "artifacts/*/*/*.yaml"} {
		files, err := filepath.Glob("../../" + pattern)
		require.NoError(t, err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			for _, manifest := range ownManifest.FindAllString(string(text), -1) {
				manifest = manifest[:strings.LastIndexByte(manifest, '\n')+1]
				written := &unstructured.Unstructured{}
				require.NoError(t, yaml.Unmarshal([]byte(manifest), &written.Object), file)
				typed, err := scheme.New(written.GroupVersionKind())
				require.NoError(t, err, file)
				require.NoError(t, yaml.Unmarshal([]byte(manifest), typed), file)
				encoded, err := json.Marshal(typed)
				require.NoError(t, err)
				var stored map[string]any
				require.NoError(t, json.Unmarshal(encoded, &stored))
				requireContained(t, file+": spec", written.Object["spec"], stored["spec"])
				checked++
			}
		}
	}
	require.Greater(t, checked, 10)
}

// With PruneLast, a sync that prunes has two steps. Argo CD then waits for every Infra's health, and starts no other sync.
func TestShippedApplicationsSyncInOneStep(t *testing.T) {
	for _, name := range []string{"application.yaml", "application-kcp.yaml"} {
		application, err := os.ReadFile("../../artifacts/argocd/" + name)
		require.NoError(t, err)
		require.NotContains(t, string(application), "PruneLast=true", name)
	}
}

func TestManualShowsTheShippedApplication(t *testing.T) {
	application, err := os.ReadFile("../../artifacts/argocd/application.yaml")
	require.NoError(t, err)
	page, err := os.ReadFile("../../docs/manifests.md")
	require.NoError(t, err)
	_, withoutComment, _ := strings.Cut(string(application), "\n")
	require.Contains(t, string(page), withoutComment)
}

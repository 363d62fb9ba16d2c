package health

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/yaml"
)

// quantityPaths returns the paths of the quantities in a type, without indexes, as Argo CD writes them.
func quantityPaths(path string, t reflect.Type) (paths []string) {
	switch {
	case t == reflect.TypeFor[resource.Quantity]():
		return []string{path}
	case t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice:
		return quantityPaths(path, t.Elem())
	case t.Kind() != reflect.Struct:
		return nil
	}
	for field := range t.Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" {
			paths = append(paths, quantityPaths(path+"."+name, field.Type)...)
		} else if field.Anonymous {
			paths = append(paths, quantityPaths(path, field.Type)...)
		}
	}
	return paths
}

// Without its type, Argo CD reports a quantity that is not in its canonical form as OutOfSync.
func TestArgoCDKnowsEveryQuantity(t *testing.T) {
	manifest, err := os.ReadFile("../../artifacts/argocd/argocd-cm.yaml")
	require.NoError(t, err)
	var config corev1.ConfigMap
	require.NoError(t, yaml.UnmarshalStrict(manifest, &config))

	for kind, goType := range ownScheme(t).AllKnownTypes() {
		spec, hasSpec := goType.FieldByName("Spec")
		if !hasSpec {
			continue
		}
		key := "resource.customizations.knownTypeFields." + kind.Group + "_" + kind.Kind
		var known []struct{ Field, Type string }
		require.NoError(t, yaml.UnmarshalStrict([]byte(config.Data[key]), &known))
		var listed []string
		for _, k := range known {
			require.Equal(t, "core/Quantity", k.Type)
			listed = append(listed, k.Field)
		}
		want := quantityPaths("spec", spec.Type)
		require.ElementsMatch(t, want, listed, "%s in artifacts/argocd/argocd-cm.yaml must list %q", key, want)
	}
}

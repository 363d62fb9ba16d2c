package typemeta

import (
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime/serializer/json"
)

func TestFindsTheSameKindAsTheStandardSerializer(t *testing.T) {
	for _, document := range []string{
		`{"kind":"Infra","apiVersion":"socialweb.computer/v1alpha1","spec":{"kind":"Other"}}`,
		`{"kind":"Status","apiVersion":"v1"}`,
		`{"apiVersion":"socialweb.computer/v1alpha1","kind":"ComputeContract"}`,
		`{"type":"ADDED","object":{"kind":"Infra","apiVersion":"socialweb.computer/v1alpha1"}}`,
		`{"kind":"Infra","apiVersion":"a/b/c"}`,
		`{"metadata":{}}`,
		`not JSON`,
	} {
		want, wantErr := json.DefaultMetaFactory.Interpret([]byte(document))
		got, err := prefixFactory{}.Interpret([]byte(document))
		if wantErr != nil {
			require.Error(t, err, document)
			continue
		}
		require.NoError(t, err, document)
		require.Equal(t, want, got, document)
	}
}

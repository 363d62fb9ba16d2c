package standalone

import (
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/types"
)

func TestEditOfTheOfferGetsAWarning(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.setUpWithLocalGuests("--request")
	m.start()
	for spec, want := range map[string]int{`{"guestsPerRequester":7}`: 1, `{"drain":{"at":"2100-01-01T00:00:00Z"}}`: 0} {
		result := m.hosting.RESTClient().Patch(types.MergePatchType).Resource("computeoffers").Name(name).Body([]byte(`{"spec":` + spec + `}`)).Do(t.Context())
		require.NoError(t, result.Error())
		require.Len(t, result.Warnings(), want, spec)
	}
}

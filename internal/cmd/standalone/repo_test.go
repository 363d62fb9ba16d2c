package standalone

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestStartReplacesTheFormerDefaultEventSource(t *testing.T) {
	for stored, want := range map[v1alpha1.EventSourceType]v1alpha1.EventSourceType{
		v1alpha1.EventSourceFirehose: v1alpha1.EventSourceAuto,
		v1alpha1.EventSourcePoll:     v1alpha1.EventSourcePoll,
	} {
		spec := v1alpha1.AtprotoRepoSpec{EventSource: stored}
		(&Config{}).configureRepo(&spec)
		require.Equal(t, want, spec.EventSource)
	}
}

package dev

import (
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestStartReplacesTheFormerDefaultEventSource(t *testing.T) {
	for name, c := range map[string]struct {
		options      Options
		stored, want v1alpha1.EventSourceType
	}{
		"real PDS":     {Options{PDS: "https://pds.example.com"}, v1alpha1.EventSourceFirehose, v1alpha1.EventSourceAuto},
		"embedded PDS": {Options{}, v1alpha1.EventSourceFirehose, v1alpha1.EventSourceFirehose},
		"own choice":   {Options{PDS: "https://pds.example.com"}, v1alpha1.EventSourcePoll, v1alpha1.EventSourcePoll},
	} {
		spec := v1alpha1.AtprotoRepoSpec{EventSource: c.stored}
		c.options.configureRepo(&pds{}, &spec)
		require.Equal(t, c.want, spec.EventSource, name)
	}
}

package apiserver

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// measuredBuffer remembers the size of its largest write.
type measuredBuffer struct {
	bytes.Buffer
	largest int
}

func (b *measuredBuffer) Write(p []byte) (int, error) {
	b.largest = max(b.largest, len(p))
	return b.Buffer.Write(p)
}

// A list that is encoded in one piece stays in memory until its client has read all of it (KEP-5116).
func TestListsAreEncodedItemByItem(t *testing.T) {
	list := &v1alpha1.InfraList{Items: make([]v1alpha1.Infra, 10000)}
	encode := func(codecs runtime.NegotiatedSerializer) *measuredBuffer {
		info, found := runtime.SerializerInfoForMediaType(codecs.SupportedMediaTypes(), runtime.ContentTypeJSON)
		require.True(t, found)
		out := &measuredBuffer{}
		require.NoError(t, codecs.EncoderForVersion(info.Serializer, v1alpha1.SchemeGroupVersion).Encode(list, out))
		return out
	}
	served := encode(apiGroup(v1alpha1.SchemeGroupVersion, nil).NegotiatedSerializer)
	require.Equal(t, encode(Codecs).String(), served.String())
	require.Less(t, served.largest, served.Len()/2)
}

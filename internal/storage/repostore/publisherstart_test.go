package repostore

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
)

// Views are listed by name, so the published object would come first.
func TestANewPublisherSkipsWhatIsPublished(t *testing.T) {
	r := newReplicaWithObject(t)
	require.NoError(t, r.setPhase(r.ctx(), "o", "Done"))
	require.NoError(t, r.store.publishOne(r.ctx(), r.ref("o"), false))
	_, err := r.create(r.ctx(), aWidget("p", "base"))
	require.NoError(t, err)
	require.NoError(t, r.setPhase(r.ctx(), "p", "Done"))

	ctx, cancel := context.WithTimeout(r.ctx(), testwait.Timeout)
	defer cancel()
	var queued []string
	err = r.hub.followViews(ctx, func(it item) {
		queued = append(queued, it.ref.Name)
		cancel()
	})
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, []string{"p"}, queued)
}

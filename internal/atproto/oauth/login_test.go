package oauth

import (
	"io"
	"net/url"
	"strconv"
	"testing"
	"time"

	indigo "github.com/bluesky-social/indigo/atproto/auth/oauth"
	"github.com/stretchr/testify/require"
)

func TestExpiredAddressIsReplaced(t *testing.T) {
	for _, approved := range []string{"1", "2"} {
		started, expired, callbacks := 0, make(chan time.Time), make(chan callback)
		start := func(string) (*indigo.AuthRequestData, error) {
			started++
			return &indigo.AuthRequestData{State: strconv.Itoa(started), AuthServerURL: "issuer"}, nil
		}
		go func() {
			expired <- time.Time{}
			callbacks <- callback{Values: url.Values{"state": {approved}, "iss": {"issuer"}, "code": {"secret"}}}
		}()
		request, code, err := awaitCode(t.Context(), start, expired, callbacks, io.Discard)
		require.NoError(t, err)
		require.Equal(t, []any{2, approved, "secret"}, []any{started, request.State, code})
	}
}

package storage

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestS3DoesNotBlameTheKeysForOtherRefusals(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ code, message, want string }{
		{"AccessDenied", "Cannot download file, download bandwidth or transaction (Class B) cap exceeded.", "daily cap on downloads"},
		{"AccessDenied", "Cannot upload files, storage cap exceeded.", "cap on stored data"},
		{"AccessDenied", "Transaction cap exceeded.", "daily cap on requests"},
		{"AccessDenied", "Usage cap exceeded.", "usage cap"},
		{"InvalidObjectState", "", "archive storage class"},
	} {
		b := mustS3(t, s3Config(serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s %s</Message></Error>", tc.code, tc.message, testSecret)
		})))
		_, loadErr := b.Load(t.Context(), "config", 0, 1)
		_, listErr := b.List(t.Context(), "index")
		for _, err := range []error{loadErr, listErr, b.Save(t.Context(), "config", nil), b.Remove(t.Context(), "config")} {
			require.ErrorContains(t, err, tc.want)
			require.ErrorIs(t, err, ErrUnavailable)
			require.NotErrorIs(t, err, ErrReadOnly)
			require.NotContains(t, err.Error(), "keys")
			require.NotContains(t, err.Error(), testSecret)
		}
	}
}

func TestOnlyBackblazeHasACapWarning(t *testing.T) {
	for url, warns := range map[string]bool{
		"https://s3.us-west-004.backblazeb2.com/bucket": true,
		"bucket.s3.eu-central-003.BackblazeB2.com":      true,
		"https://s3.example/bucket.backblazeb2.com":     false,
		"": false,
	} {
		require.Equal(t, warns, CapWarning(url) != "", url)
	}
}

package certificates

import (
	"context"
	"net/http"
	"time"

	"github.com/mholt/acmez/v3/acme"
)

// CheckDirectory returns an error unless an ACME directory answers at a URL.
func CheckDirectory(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	defer http.DefaultClient.CloseIdleConnections()
	_, err := (&acme.Client{Directory: url}).GetDirectory(ctx)
	return err
}

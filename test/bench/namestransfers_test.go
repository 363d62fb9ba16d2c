package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"

	"golang.org/x/sync/errgroup"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/internal/testutil/testcaddy"
	"socialweb.computer/infra-apiserver/internal/testutil/testhttps"
	"socialweb.computer/infra-apiserver/internal/testutil/testlatency"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// The site writes whole chunks of 64 KiB, so a photo of 2.5 MB has 38 of them.
const photos, photoBytes, uploadBytes = 220, 38 * 64 << 10, 30 << 20

// distantBrowser has a round trip of 50 ms to a gateway, and as many connections as a browser.
func distantBrowser(b *testing.B, g *testhttps.Gateway, version int) *http.Transport {
	b.Helper()
	transport := (&testcaddy.Caddy{Port: testlatency.Forward(b, g.Port, galleryRoundTrip), CAFile: g.CAFile}).Transport(b, version == 2)
	transport.MaxConnsPerHost, transport.MaxIdleConnsPerHost = 6, 6
	if version == 2 {
		transport.MaxConnsPerHost = 1
		transport.HTTP2 = &http.HTTP2Config{StrictMaxConcurrentRequests: true}
	}
	return transport
}

// photoAlbum requests all photos at once.
func photoAlbum(transport *http.Transport, version int) measure.Side {
	return measure.Timed(func(ctx context.Context, _ int) error {
		var loading errgroup.Group
		for range photos {
			loading.Go(func() error { return fetch(ctx, transport, photoBytes, version) })
		}
		return loading.Wait()
	})
}

func singleUpload(transport *http.Transport) measure.Side {
	body := make([]byte, uploadBytes)
	return measure.Timed(func(ctx context.Context, _ int) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+routedHost+"/0", bytes.NewReader(body))
		if err != nil {
			return err
		}
		request.Header.Set(proxy.TokenHeader, routeToken)
		response, err := transport.RoundTrip(request)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, response.Body)
		if response.StatusCode != http.StatusOK {
			err = fmt.Errorf("the upload got %s", response.Status)
		}
		return errors.Join(err, response.Body.Close())
	})
}

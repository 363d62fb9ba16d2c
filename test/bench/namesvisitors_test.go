package bench

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"image"
	"image/png"
	"net/http"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/gateway/proxy"
	"socialweb.computer/infra-apiserver/internal/testutil/testbrowser"
	"socialweb.computer/infra-apiserver/internal/testutil/testcaddy"
	"socialweb.computer/infra-apiserver/internal/testutil/testhttps"
	"socialweb.computer/infra-apiserver/internal/testutil/testlatency"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

const galleryImages, galleryRoundTrip, slowDownloads = 200, 50 * time.Millisecond, 750

// galleryLoads is large because single loads vary by more than the goal allows.
const galleryLoads = 101

var thumbnail = sync.OnceValue(func() []byte {
	picture := image.NewGray(image.Rect(0, 0, 64, 64))
	_, _ = rand.Read(picture.Pix)
	var encoded bytes.Buffer
	_ = png.Encode(&encoded, picture) // The browser checks the image.
	return encoded.Bytes()
})

// serveGallery answers the requests of the front page, whose query makes the addresses of its images unique.
func serveGallery(w http.ResponseWriter, r *http.Request) bool {
	switch r.URL.Path {
	case "/":
		visit, _ := strconv.Atoi(r.URL.RawQuery)
		fmt.Fprint(w, "<!doctype html><script>setTimeout(() => stop(), 10000)</script>") // The script ends a stalled load.
		for i := range galleryImages {
			fmt.Fprintf(w, `<img width=64 height=64 src="/thumbnail?%d-%d">`, visit, i)
		}
	case "/thumbnail":
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(thumbnail()))
	default:
		return false
	}
	return true
}

// gallery starts Chromium at a distance from an HTTPS port. The side returns the time until the page's load event.
func gallery(b *testing.B, port, firstPath string) measure.Side {
	b.Helper()
	origin, visit := "https://"+routedHost+":"+testlatency.Forward(b, port, galleryRoundTrip), 0
	page := testbrowser.Start(b, testbrowser.Options{Local: routedHost})
	page.Open(origin + firstPath)
	return func(context.Context, int) (time.Duration, error) {
		const loadTime = "performance.getEntriesByType('navigation')[0].loadEventStart"
		visit++
		page.Open(fmt.Sprint(origin, "/?", visit))
		if loaded := testbrowser.Eval[int](page, "[...document.images].filter(i => i.naturalWidth).length"); loaded != galleryImages {
			page.Close()
			return 0, fmt.Errorf("only %d of %d images have loaded", loaded, galleryImages)
		}
		page.Wait(loadTime)
		time.Sleep(time.Second / 2) // The browser finishes drawing before the other side starts.
		return time.Duration(testbrowser.Eval[float64](page, loadTime) * float64(time.Millisecond)), nil
	}
}

// caddyGallery is the baseline. A load through Caddy occasionally stalls, and is then repeated once with a new Caddy and a new
// browser. A stalled load through the gateway fails the benchmark.
func caddyGallery(b *testing.B, upstream string) measure.Side {
	b.Helper()
	start := func() measure.Side { return gallery(b, testcaddy.Start(b, upstream).Port, "/") }
	load := start()
	return func(ctx context.Context, i int) (time.Duration, error) {
		took, err := load(ctx, i)
		if err != nil {
			b.Logf("Repeating a load through Caddy, because %v", err)
			load = start()
			return load(ctx, i)
		}
		return took, nil
	}
}

// slowVisitors starts about four times as many downloads as the budget holds, reads none of them, and measures the live heap.
func (s *site) slowVisitors(b *testing.B, g *testhttps.Gateway, version int) measure.Row {
	b.Helper()
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // The second collection empties the pools.
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	ctx, stop := context.WithCancel(b.Context())
	defer time.Sleep(3 * time.Second) // The gateway frees the memory before the next measurement.
	defer stop()
	before := heap()
	var transport *http.Transport
	for i := range slowDownloads {
		if i%6 == 0 { // Further downloads of one HTTP/2 connection would wait.
			transport = (&testcaddy.Caddy{Port: g.Port, CAFile: g.CAFile}).Transport(b, version == 2)
			transport.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 16 << 10}
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprint("https://", routedHost, "/", downloadBytes), http.NoBody)
		require.NoError(b, err)
		request.Header.Set(proxy.TokenHeader, routeToken)
		response, err := transport.RoundTrip(request) //nolint:bodyclose // stop ends the download
		require.NoError(b, err)
		require.Equal(b, []int{http.StatusOK, version}, []int{response.StatusCode, response.ProtoMajor})
	}
	s.awaitStall()
	grown := heap() - before
	// docs/reference/gateway.md allows 200 KiB for each open request besides the budget.
	const allowed = proxy.DefaultBufferMiB<<20 + proxy.DefaultBufferMiB/proxy.WindowMiB*200<<10
	row := measure.Row{
		What: fmt.Sprintf("Memory with %d slow visitors over HTTP/%d", slowDownloads, version), Ours: fmt.Sprintf("%d MiB", grown>>20),
		Theirs: fmt.Sprintf("the budget and 200 KiB for each open request: %d MiB", allowed>>20), Ratio: float64(grown) / allowed, Goal: "≤ 1", Where: "the windows of SSH channels",
	}
	row.Log(b)
	return row
}

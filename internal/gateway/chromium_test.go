//go:build e2e

package gateway

import (
	"fmt"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testbrowser"
	"socialweb.computer/infra-apiserver/internal/testutil/testlatency"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// fetchAll sends some requests at once, and sets window.results to how many have had each outcome.
const fetchAll = `(() => {
	window.results = undefined
	const once = async (i) => {
		const response = await fetch("%s&" + i, %s)
		const size = (await response.blob()).size
		return [response.status, response.headers.get("Received"), size].join(" ")
	}
	Promise.all(Array.from({length: %d}, (_, i) => once(i).catch(String))).then((all) => {
		window.results = {}
		for (const outcome of all) window.results[outcome] = (window.results[outcome] ?? 0) + 1
	})
	return true
})()`

func TestChromiumUploadsAndLoadsAGallery(t *testing.T) {
	a := startAlbum(t)
	port := strconv.Itoa(a.gateway.public.Secure.Addr().(*net.TCPAddr).Port)
	origin := "https://" + host + ":" + testlatency.Forward(t, port, 5*time.Millisecond)
	page := testbrowser.Start(t, testbrowser.Options{Local: host})
	page.Open(origin + v1alpha1.RouteLoginPath + "?token=" + token)
	require.Equal(t, "h2", testbrowser.Eval[string](page, "performance.getEntriesByType('navigation')[0].nextHopProtocol"))
	outcomes := func(target, options string, count int) map[string]int {
		testbrowser.Eval[bool](page, fmt.Sprintf(fetchAll, target, options, count))
		page.Wait("window.results")
		return testbrowser.Eval[map[string]int](page, "window.results")
	}
	const upload = `{method: "POST", body: new Uint8Array(30 << 20)}`
	require.Equal(t, map[string]int{fmt.Sprint("200 ", 30<<20, " 0"): 5}, outcomes("/0?worker", upload, 5))
	require.Equal(t, map[string]int{fmt.Sprint("200 0 ", photoBytes): 220}, outcomes(fmt.Sprint("/", photoBytes, "?"), `{cache: "no-store"}`, 220))
}

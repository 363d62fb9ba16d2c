package gateway

import (
	"io"
	"net/http"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// passiveWorker handles no requests, and reloads the tabs in which its predecessor has intercepted a link.
// The browser does not list a tab that is still loading, so the worker looks again for 20 seconds. It reloads each
// link only once, because the tab of an invalid link stays at that address.
const passiveWorker = `oninstall = () => skipWaiting()
onactivate = async () => {
  const reloaded = new Set()
  for (let attempt = 0; attempt < 40; attempt++) {
    const tabs = await clients.matchAll()
    const stuck = tabs.filter(tab => new URL(tab.url).pathname === '` + v1alpha1.RouteLoginPath + `' && !reloaded.has(tab.url))
    for (const tab of stuck) {
      reloaded.add(tab.url)
      tab.navigate(tab.url)
    }
    await new Promise(resolve => setTimeout(resolve, 500))
  }
}
`

// servePassiveWorker answers a browser that has lost its access and checks a service worker for an update.
// A worker that answers every navigation would otherwise keep new links from reaching the gateway. The
// site keeps its storage, and the first check after a login restores its own worker.
func servePassiveWorker(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/javascript")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Service-Worker-Allowed", "/")
	w.WriteHeader(http.StatusOK)
	_, _ = io.WriteString(w, passiveWorker) // the browser checks again
}

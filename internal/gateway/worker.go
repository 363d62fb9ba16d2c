package gateway

import (
	"io"
	"net/http"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// passiveWorker handles no requests, and reloads the tabs in which its predecessor has intercepted a link.
const passiveWorker = `oninstall = () => skipWaiting()
onactivate = async () => {
  for (const tab of await clients.matchAll()) {
    if (new URL(tab.url).pathname === '` + v1alpha1.RouteLoginPath + `') tab.navigate(tab.url)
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

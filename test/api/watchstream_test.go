package api

import (
	"testing"
	"time"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// watchStream is an open watch.
type watchStream struct{ *testhttp.Watch }

// watchEvent is one line of a watch.
type watchEvent testhttp.Event

// infra decodes the event's object.
func (e watchEvent) infra(t testing.TB) *v1alpha1.Infra {
	t.Helper()
	i := decode[v1alpha1.Infra](t, string(e.Object))
	return &i
}

// watch opens a watch on path, which includes the query. The watch is closed when the test ends.
func (s *server) watch(t *testing.T, path string) *watchStream {
	t.Helper()
	return &watchStream{s.sender().Watch(t, request{path: path}.plain())}
}

// next returns the next event. It returns false if the watch has ended or the timeout expires.
func (w *watchStream) next(timeout time.Duration) (watchEvent, bool) {
	e, ok := w.Next(timeout)
	return watchEvent(e), ok
}

// until reads events until the named Infra satisfies ok, and returns that event.
func (w *watchStream) until(t testing.TB, name string, ok func(*v1alpha1.Infra) bool) watchEvent {
	t.Helper()
	return watchEvent(w.Until(t, "a matching event for "+name, func(e testhttp.Event) bool {
		if e.Type == testhttp.Bookmark || e.Type == "ERROR" {
			return false
		}
		i := watchEvent(e).infra(t)
		return i.Name == name && ok(i)
	}))
}

// untilType reads events until the named object has an event of the given type, and returns that
// event.
func (w *watchStream) untilType(t testing.TB, kind, name string) watchEvent {
	t.Helper()
	return watchEvent(w.Until(t, kind+" of "+name, func(e testhttp.Event) bool {
		return e.Type == kind && watchEvent(e).infra(t).Name == name
	}))
}

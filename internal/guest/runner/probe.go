//go:build linux

package runner

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

const probeTimeout = 3 * time.Second

// answer says how well a port answers a request for /. The values are stored, and a higher one is better.
type answer int

const (
	// closes also covers Docker's proxy, which accepts a connection although the service does not listen.
	closes answer = iota
	// listens is a timeout or a status of 500 and above.
	listens
	serves
)

type routeAnswer struct {
	project.Route
	Answer answer `json:"answer"`
	// Status is 0 without a response, and in the records of 1ca4344c.
	Status int `json:"status,omitempty"`
}

// isWorseThan counts a page that has vanished like an error, because a proxy without routes answers so.
func (a routeAnswer) isWorseThan(before routeAnswer) bool {
	hadPage := before.Status != 0 && before.Status < http.StatusBadRequest
	lacksPage := a.Status == http.StatusForbidden || a.Status == http.StatusNotFound
	return a.Answer < before.Answer || hadPage && lacksPage
}

func answerWith(route project.Route, status int) routeAnswer {
	if status >= http.StatusInternalServerError {
		return routeAnswer{route, listens, status}
	}
	return routeAnswer{route, serves, status}
}

// probeRoute sends a request as the gateway would, without following a redirect.
func probeRoute(ctx context.Context, route project.Route) routeAnswer {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://localhost:%d/", route.Port), http.NoBody)
	if err != nil {
		return routeAnswer{Route: route, Answer: closes}
	}
	request.Host, request.Header = route.Host, http.Header{"User-Agent": {"infra-check"}, "X-Forwarded-Proto": {"https"}}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil && ctx.Err() != nil {
		return routeAnswer{Route: route, Answer: listens}
	} else if err != nil {
		return routeAnswer{Route: route, Answer: closes}
	}
	defer response.Body.Close() //nolint:errcheck // the body is not read
	return answerWith(route, response.StatusCode)
}

// probeAll probes routes together, so that all of them take no longer than one.
func (r *Runner) probeAll(ctx context.Context, routes []project.Route) []routeAnswer {
	answers := make([]routeAnswer, len(routes))
	var probes sync.WaitGroup
	for i, route := range routes {
		probes.Go(func() { answers[i] = r.probe(ctx, route) })
	}
	probes.Wait()
	return answers
}

// probeUpdate probes the routes of the active revision's open update, unless it has just done so.
func (r *Runner) probeUpdate(ctx context.Context) []routeAnswer {
	if r.now().Sub(r.probedAt).Abs() < watchInterval {
		return nil
	}
	u := r.updateOf(active)
	var routes []project.Route
	for _, before := range u.expectedAnswers() {
		routes = append(routes, before.Route)
	}
	answers := r.probeAll(ctx, routes)
	r.probedAt = r.now()
	return answers
}

// awaitRoutes gives a project that has just started, as after a boot, its time to answer. An update would otherwise interrupt
// that start, and would expect no answer from the new revision.
func (r *Runner) awaitRoutes(ctx context.Context, routes []project.Route, log io.Writer) error {
	a, err := r.status()
	if err != nil {
		return err
	}
	announce := sync.OnceFunc(func() {
		fmt.Fprintln(log, "Waiting until the routes answer, because the project has only just started")
	})
	isDown := func(route routeAnswer) bool { return route.Answer < serves }
	for r.now().Sub(a.ProgressAt).Abs() < project.DefaultStartTimeout && slices.ContainsFunc(r.probeAll(ctx, routes), isDown) {
		announce()
		if err := r.sleep(ctx, watchInterval); err != nil {
			return err
		}
	}
	return nil
}

package runner

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model/projectreport"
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
}

// probeRoute sends a request as the gateway would, without following a redirect.
func probeRoute(ctx context.Context, route project.Route) answer {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://localhost:%d/", route.Port), http.NoBody)
	if err != nil {
		return closes
	}
	request.Host, request.Header = route.Host, http.Header{"User-Agent": {"infra-check"}, "X-Forwarded-Proto": {"https"}}
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil && ctx.Err() != nil {
		return listens
	} else if err != nil {
		return closes
	}
	defer response.Body.Close() //nolint:errcheck // the body is not read
	if response.StatusCode >= http.StatusInternalServerError {
		return listens
	}
	return serves
}

// probeAll probes the first route of each port.
func (r *Runner) probeAll(ctx context.Context, routes []project.Route) (answers []routeAnswer) {
	for _, route := range routes {
		if !slices.ContainsFunc(answers, func(a routeAnswer) bool { return a.Port == route.Port }) {
			answers = append(answers, routeAnswer{route, r.probe(ctx, route)})
		}
	}
	return answers
}

// silentPorts returns a finding for each port that answers worse than before. The probes run together, so that they
// fit into the timeout of a check.
func (r *Runner) silentPorts(ctx context.Context, before []routeAnswer) (list []finding) {
	answers := make([]answer, len(before))
	var probes sync.WaitGroup
	for i, was := range before {
		probes.Go(func() { answers[i] = r.probe(ctx, was.Route) })
	}
	probes.Wait()
	for i, was := range before {
		if answers[i] < was.Answer {
			list = append(list, found("", failing, projectreport.PortSilent, was.Port))
		}
	}
	return list
}

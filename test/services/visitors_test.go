//go:build e2e

package services

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// BenchmarkVisitors counts the requests to a route that fail while Miniflux is updated, moved and rolled back.
func BenchmarkVisitors(b *testing.B) {
	machine, m := measure.Machine(), newOwnMachine(b, testpds.StartDev(b, testpds.Options{}), "")
	p := newProjectIn(b, m.world)
	p.deploy(b, "--registry-auth=auth.json")
	m.infra(b, "expose", "80", "--host", projectHost, "--public")
	var rows []measure.Row
	for _, change := range []struct {
		what string
		run  func()
	}{
		{"an update", func() {
			p.write(b, "miniflux.conf", fmt.Sprintf(projectConfig, "62"))
			p.deploy(b)
		}},
		{"a move", func() { p.infra(b, "resize", "--memory=1536Mi", "--yes") }},
		{"a rollback", func() {
			p.write(b, "miniflux.conf", fmt.Sprintf(projectConfig, "often"))
			require.Contains(b, p.failToDeploy(b, "--rollback-on-failure"), "works again")
		}},
	} {
		sent, failed := m.visitDuring(b, change.run)
		row := measure.Row{
			What: "Failed requests in " + change.what, Ours: fmt.Sprintf("%d of %d", failed, sent), Theirs: "in flight: 1", Ratio: float64(failed), Goal: "≤ 1",
		}
		row.Log(b)
		rows = append(rows, row)
	}
	if *reportPath != "" {
		require.NoError(b, measure.Report(*reportPath, machine, &measure.Section{Title: measure.Visitors, Rows: rows, Intro: fmt.Sprintf("Measured on %s.", machine)}))
	}
}

// visitDuring sends ten requests a second without waiting for their responses. Every other one creates a category, which
// Miniflux would refuse as a duplicate if it arrived twice.
func (m *ownMachine) visitDuring(b *testing.B, change func()) (sent, failed int) {
	var key struct{ Token string } // With a password, Miniflux would spend most of its CPU time on bcrypt.
	visit := func(method, path, body string) error {
		request, err := http.NewRequestWithContext(b.Context(), method, "http://"+m.gateway+path, strings.NewReader(body))
		if err != nil {
			return err
		}
		request.Host = projectHost
		if request.Header.Set("X-Auth-Token", key.Token); key.Token == "" {
			request.SetBasicAuth("admin", projectPassword)
		}
		response, err := http.DefaultTransport.RoundTrip(request)
		if err != nil {
			return err
		}
		if key.Token == "" && response.StatusCode == http.StatusCreated {
			err = json.NewDecoder(response.Body).Decode(&key)
		} else if response.StatusCode >= http.StatusMultipleChoices {
			page, _ := io.ReadAll(response.Body) // It only explains the failure.
			err = fmt.Errorf("%s: %q", response.Status, page)
		}
		return errors.Join(err, response.Body.Close())
	}
	eventually(b, "the route", func() error {
		return visit(http.MethodPost, "/v1/api-keys", fmt.Sprintf(`{"description": %q}`, rand.Text()))
	})
	ctx, stop := context.WithCancel(b.Context())
	var visitors sync.WaitGroup
	var failures atomic.Int32
	visitors.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			method, path, body := http.MethodGet, "/healthcheck", ""
			if sent++; sent%2 == 0 {
				method, path, body = http.MethodPost, "/v1/categories", fmt.Sprintf(`{"title": %q}`, rand.Text())
			}
			visitors.Go(func() {
				begin := time.Now()
				if err := visit(method, path, body); err != nil {
					failures.Add(1)
					b.Log(begin.Format(time.StampMilli), method, time.Since(begin), err)
				}
			})
		}
	})
	change()
	stop()
	visitors.Wait()
	return sent, int(failures.Load())
}

package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestTheDeadlineOnlyGrows(t *testing.T) {
	t.Parallel()
	a := onEmbedded(t)
	e := newEnv(t, a)
	const jobs = groupPath + "/ephemeralinfras"
	lifetime := func(name string) time.Duration {
		job := decode[v1alpha1.EphemeralInfra](t, e.must(t, request{path: jobs + "/" + name}).body)
		return job.Status.ExpiresAt.Sub(job.CreationTimestamp.Time)
	}
	ttl := func(name string, seconds int) request {
		return patchOf(jobs+"/"+name, fmt.Sprintf(`{"spec":{"ttlSeconds":%d}}`, seconds))
	}
	warnings := func(r request) string { return strings.Join(e.must(t, r).header.Values("Warning"), "\n") }

	for name, spec := range map[string]string{"public": "", "private": `"private":true,`} {
		e.must(t, request{method: http.MethodPost, path: jobs, body: deploymentJSON("EphemeralInfra", name, spec+`"ttlSeconds":60,`+plainContract)})
		require.Empty(t, warnings(ttl(name, 3600)))
		require.Equal(t, time.Hour, lifetime(name))
		require.Contains(t, warnings(ttl(name, 120)), "the deadline stays")
		require.Equal(t, time.Hour, lifetime(name))
		require.Empty(t, warnings(ttl(name, 3600)))
		require.Equal(t, time.Hour, lifetime(name))
	}

	edit := func(seconds int) {
		a.putIn(t, lexicons.EphemeralInfra, "public", record{"$type": lexicons.EphemeralInfra, "ttlSeconds": seconds, "contracts": []any{record{"name": "web", "state": "staged"}}})
	}
	for _, seconds := range []int{7200, 60} {
		edit(seconds)
		require.Equal(t, 2*time.Hour, lifetime("public"))
	}

	e.merge(t, jobs+"/public/status", `{"status":{"phase":"Ending","endedAt":"2026-01-01T00:00:00Z","endReason":"Deadline"}}`)
	e.refuses(t, ttl("public", 9000), "spec.ttlSeconds", "delete")
	edit(9000)
	require.Equal(t, 2*time.Hour, lifetime("public"))
	e.must(t, ttl("public", 60)) // A rollback is not refused.
}

package setup

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testkcp"
)

// initOptions returns options for a fake kcp. The fake kcp also stands in for this server's shard
// endpoint, because both reject anonymous requests.
func initOptions(k *testkcp.KCP, out *strings.Builder) Options {
	base, _, _ := strings.Cut(k.Config.Host, "/clusters/")
	return Options{Config: k.Config, URLs: []string{base + "/services/infra"}, Export: DefaultExport, Timeout: time.Millisecond, Out: out}
}

func mustInit(t *testing.T, k *testkcp.KCP, change func(*Options)) string {
	t.Helper()
	var out strings.Builder
	o := initOptions(k, &out)
	if change != nil {
		change(&o)
	}
	report, err := Init(t.Context(), o)
	require.NoError(t, err, "faults: %v\n%s", report.Faults, &out)
	return out.String()
}

func TestInitAdaptsToKCP(t *testing.T) {
	t.Parallel()
	const ours, automatic = "infraendpointslices", "apiexport-infraendpointslices-computecontracts"
	for name, c := range map[string]struct {
		versions         []testkcp.Version
		resource, cached string
		hash             bool
	}{
		"v0.32":                          {[]testkcp.Version{testkcp.V032}, "cachedresources", ours, true},
		"development build":              {[]testkcp.Version{testkcp.Renamed}, "clustercachedresources", ours, true},
		"v0.33":                          {[]testkcp.Version{testkcp.V033}, "clustercachedresources", automatic, false},
		"upgrade from v0.32":             {[]testkcp.Version{testkcp.V032, testkcp.V033}, "clustercachedresources", automatic, false},
		"upgrade from development build": {[]testkcp.Version{testkcp.Renamed, testkcp.V033}, "clustercachedresources", ours, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := testkcp.Start(t, 1)
			for _, version := range c.versions {
				k.Upgrade(version)
				before := k.Objects("apiexports")
				mustInit(t, k, func(o *Options) { o.DryRun = true })
				require.Equal(t, before, k.Objects("apiexports"), "a dry run must not write")
				mustInit(t, k, nil)
			}
			for line := range strings.Lines(mustInit(t, k, nil)) {
				require.Contains(t, line, " unchanged", "a repeated run must change nothing")
			}
			mustInit(t, k, func(o *Options) { o.Export = "second" })

			cached := k.Objects(c.resource)
			require.Len(t, cached, 1)
			require.Equal(t, c.cached, cached[0].GetName())
			export, err := k.Objects("apiexports")[0].MarshalJSON()
			require.NoError(t, err)
			require.Equal(t, c.hash, strings.Contains(string(export), identityHash), "export: %s", export)
		})
	}
}

func TestInitReportsMissingReplication(t *testing.T) {
	t.Parallel()
	for want, items := range map[string]string{
		"no ClusterCachedResource replicates": ``,
		"does not list infra in spec.names": `{"apiVersion":"cache.kcp.io/v1alpha1","kind":"ClusterCachedResource","metadata":{"name":"other"},` +
			`"spec":{"group":"kcp.socialweb.computer","version":"v1alpha1","resource":"infraendpointslices","names":["other"]}}`,
	} {
		k := testkcp.Start(t, 1)
		k.Upgrade(testkcp.V033)
		k.Fail(func(w http.ResponseWriter, r *http.Request) bool {
			if !strings.HasSuffix(r.URL.Path, "/clustercachedresources") {
				return false
			}
			w.Header().Set("Content-Type", "application/json")
			_, err := w.Write([]byte(`{"apiVersion":"v1","kind":"List","items":[` + items + `]}`))
			return err == nil
		})
		report, err := Init(t.Context(), initOptions(k, &strings.Builder{}))
		require.ErrorIs(t, err, ErrNotReady)
		require.Len(t, report.Faults, 1)
		require.Contains(t, report.Faults[0].Fault, want)
	}
}

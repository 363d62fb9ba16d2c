package kcp

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/kcp/setup"
)

// TestInitProbesEndpoint checks what `kcp init` reports about the real shard endpoint, with and
// without a client certificate.
func TestInitProbesEndpoint(t *testing.T) {
	t.Parallel()
	e := start(t)
	authorities, err := os.ReadFile(filepath.Join(e.data, "pki", "ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	const notTried = "did not check whether "
	for name, c := range map[string]struct {
		prefix  string
		cert    *tls.Certificate
		fault   string
		unknown []string
	}{
		"anonymous":                        {prefix, nil, "", []string{notTried}},
		"anonymous, another prefix":        {"/services/other", nil, "", []string{"cannot determine whether this server's shard endpoint is at ", notTried}},
		"a shard":                          {prefix, e.ca.client(t, "system:kcp:shard:root"), "", nil},
		"a shard, by the plain path":       {"", e.ca.client(t, "system:kcp:shard:root"), "", nil},
		"a shard, another prefix":          {"/services/other", e.ca.client(t, "system:kcp:shard:root"), "its shard endpoint is not at " + e.dev.Server + "/services/other", nil},
		"a kcp name that is not a shard's": {prefix, e.ca.client(t, "system:kcp:other"), "does not allow the shard name", nil},
		"a shard, of another authority":    {prefix, newAuthority(t, "kcp-client-ca").client(t, "system:kcp:shard:root"), "as a shard certificate", nil},
		"another client of the shard CA":   {prefix, e.ca.client(t, "kcp-admin"), "as a shard certificate", nil},
	} {
		r, err := setup.CheckShardEndpoint(t.Context(), setup.Options{
			Config: &rest.Config{}, URLs: []string{e.dev.Server + c.prefix}, CABundle: authorities, ShardCertificate: c.cert,
		})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if (c.fault == "") != (len(r.Faults) == 0) || c.fault != "" && !strings.Contains(r.Faults[0].Fault, c.fault) {
			t.Errorf("%s: faults %q, want %q", name, r.Faults, c.fault)
		}
		var unknown []string
		for _, f := range r.Unknown {
			unknown = append(unknown, f.Fault)
		}
		if len(unknown) != len(c.unknown) {
			t.Errorf("%s: unknown %q, want %q", name, unknown, c.unknown)
			continue
		}
		for i, want := range c.unknown {
			if !strings.HasPrefix(unknown[i], want) {
				t.Errorf("%s: unknown %q, want %q", name, unknown, want)
			}
		}
	}
}

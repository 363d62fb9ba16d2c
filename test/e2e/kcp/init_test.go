//go:build e2e

package kcp

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/artifacts/kcp"
	"socialweb.computer/infra-apiserver/internal/testutil/testplane"
)

// TestInit runs `kcp init` in an empty workspace. If prerequisites are missing, the command must
// write nothing, and must explain how to provide each one. After a successful run, other workspaces
// must be able to bind the APIExport. A second run must change nothing, and must preserve the
// fields of other field managers.
func TestInit(t *testing.T) {
	t.Parallel()
	p := newProvider(t)
	url := p.baseURL + "/services/infra"
	apis := []string{
		"apiresourceschemas.apis.kcp.io/v1alpha1=APIResourceSchema", "apiexportendpointslices.apis.kcp.io/v1alpha1=APIExportEndpointSlice",
		"apiexports.apis.kcp.io/v1alpha2=APIExport", "workspacetypes.tenancy.kcp.io/v1alpha1=WorkspaceType",
	}

	p.refused("it is not a workspace of kcp v0.32.0", "URL ends with /clusters/").with(url)
	define(t, p.k, apis...)
	p.refused("cachedresources of cache.kcp.io/v1alpha1 is not served", "--feature-gates=CacheAPIs=true on every shard").with(url)
	define(t, p.k, "cachedresources.cache.kcp.io/v1alpha1=CachedResource")
	if out := p.ok("--dry-run", "--url="+url); !strings.Contains(out, "? cannot determine whether "+url+" begins with the shards' virtual workspace URLs") ||
		strings.Count(out, " created (dry run)\n") != p.objects() {
		t.Errorf("a dry run without shards printed unexpected output:\n%s", out)
	}

	define(t, p.k, "shards.core.kcp.io/v1alpha1=Shard")
	p.shard("root", "https://other.example.com")
	p.refused("the shard root uses the virtual workspace URL https://other.example.com, which no --url begins with",
		"--url=https://other.example.com/services/infra", "--shard-virtual-workspace-url").with(url)
	open := p.open()
	p.shard("root", open)
	p.refused("accepts unauthenticated requests: it returned 200 OK without a shard certificate", "--kcp-shard-client-ca-file").with(open)
	p.shard("root", p.baseURL)
	if out := p.k.Fails(t, "", "get", "crd", "infraendpointslices.kcp.socialweb.computer"); !strings.Contains(out, "NotFound") {
		t.Errorf("something was written: %s", out)
	}

	out := p.fails("--url="+url, "--timeout=1s")
	for _, want := range []string{
		"- the CachedResource infraendpointslices is not being reconciled", "  start every shard with --feature-gates=CacheAPIs=true\n",
		"- the APIExport computecontracts is not being reconciled", "all manifests were applied, but tenants cannot use the export yet",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing:\n%s", want, out)
		}
	}
	if n := strings.Count(out, " created\n"); n != p.objects() {
		t.Errorf("%d objects were created, want every manifest:\n%s", n, out)
	}
	p.status("cachedresource/infraendpointslices", `{"conditions": [{"type": "ResourceValid", "status": "True"}, {"type": "IdentityValid", "status": "True"},
		{"type": "ReplicationStarted", "status": "False", "reason": "Later", "message": "the cache server is away"}]}`)
	p.status("apiexport/computecontracts", `{"identityHash": "abc", "conditions": [{"type": "IdentityValid", "status": "True"}]}`)
	if out := p.fails("--url="+url, "--timeout=1s"); !strings.Contains(out, "is not replicated: ReplicationStarted=False Later the cache server is away") {
		t.Error(out)
	}
	p.status("cachedresource/infraendpointslices", `{"phase": "Ready", "conditions": [{"type": "ReplicationStarted", "status": "True"},
		{"type": "ResourceValid", "status": "True"}, {"type": "IdentityValid", "status": "True"}]}`)
	p.checkReruns(url)
	p.checkShardCertificates(url)
}

// checkReruns checks repeated runs of the command. A second run must change nothing. A run with a
// new URL must change only the endpoint slice. A run may overwrite the fields of other field
// managers only with --force-conflicts.
func (p *provider) checkReruns(url string) {
	p.Helper()
	others := `{"apiVersion": "apis.kcp.io/v1alpha2", "kind": "APIExport", "metadata": {"name": "computecontracts", "labels": {"team": "a"}}, "spec": {
		"resources": [{"name": "widgets", "group": "example.com", "schema": "v1.widgets.example.com"}],
		"permissionClaims": [{"group": "", "resource": "configmaps", "verbs": ["get"]}]}}`
	p.k.RunIn(p.T, others, "apply", "--server-side", "--field-manager=other", "-f", "-")
	all := p.ok("--url=" + url)
	if n := strings.Count(all, " unchanged\n"); n != p.objects() || strings.Count(all, "\n") != n+3 || !strings.HasSuffix(all, "workspaces can bind computecontracts\n") ||
		!strings.Contains(all, "? did not check whether "+url+" accepts shards") || !strings.Contains(all, "--dry-run --shard-client-cert-file=FILE --shard-client-key-file=FILE") {
		p.Errorf("a second run printed unexpected output:\n%s", all)
	}
	if out := p.ok("--url="+url, "--dry-run"); strings.Count(out, " unchanged (dry run)\n") != p.objects() {
		p.Errorf("a dry run printed unexpected output:\n%s", out)
	}
	p.shard("eu", "https://127.0.0.2:1")
	out := p.ok("--url="+url, "--url=https://127.0.0.2:1/services/infra")
	if !strings.Contains(out, "infraendpointslice.kcp.socialweb.computer/infra configured\n") || strings.Count(out, " unchanged\n") != p.objects()-1 ||
		!strings.Contains(out, "? https://127.0.0.2:1/services/infra is unreachable from here") {
		p.Errorf("a run with another URL printed unexpected output:\n%s", out)
	}
	p.k.Run(p.T, "delete", "shards.core.kcp.io", "eu")

	get := func() string {
		return p.k.Run(p.T, "get", "apiexports", "computecontracts", "-o", "jsonpath={.metadata.labels.team} {.spec.resources[*].name} {.spec.permissionClaims[*].verbs}")
	}
	if got := get(); !strings.HasPrefix(got, "a ") || !strings.Contains(got, "widgets") || !strings.HasSuffix(got, `["get"] ["get"]`) {
		p.Errorf("the export has %s, want the other manager's label, resource and claim", got)
	}
	p.k.RunIn(p.T, strings.ReplaceAll(others, `"configmaps", "verbs": ["get"]`, `"secrets", "verbs": ["get", "list"]`),
		"apply", "--server-side", "--field-manager=other", "--force-conflicts", "-f", "-")
	p.refused("apiexport.apis.kcp.io/computecontracts has fields that another field manager owns", `conflict with "other"`, "--force-conflicts").with(url)
	if out := p.ok("--url="+url, "--force-conflicts"); !strings.Contains(out, "apiexport.apis.kcp.io/computecontracts configured\n") {
		p.Error(out)
	}
	if got := get(); !strings.HasSuffix(got, `["get"]`) {
		p.Errorf("the export has %s, want the claim's verbs to be restored", got)
	}
	p.checkUpgrade(url)
	p.checkForeignExports(url)
}

// checkUpgrade gives the APIExport the schemas of an earlier version. It then checks that `kcp
// init` restores the current schemas.
func (p *provider) checkUpgrade(url string) {
	p.Helper()
	export, err := kcp.Files.ReadFile("apiexport.yaml")
	if err != nil {
		p.Fatal(err)
	}
	schemas := func() string {
		return p.k.Run(p.T, "get", "apiexports", "computecontracts", "-o", "jsonpath={.spec.resources[*].schema}")
	}
	now := schemas()
	p.k.RunIn(p.T, strings.ReplaceAll(string(export), "schema: v1alpha1-", "schema: v1alpha1-0"), "apply", "--server-side", "--field-manager=infra-apiserver-kcp", "-f", "-")
	if schemas() == now {
		p.Fatal("the schemas are the same")
	}
	if out := p.ok("--url=" + url); strings.Count(out, " unchanged\n") != p.objects()-1 || !strings.Contains(out, "apiexport.apis.kcp.io/computecontracts configured\n") {
		p.Errorf("the upgrade printed unexpected output:\n%s", out)
	}
	if got := schemas(); got != now {
		p.Errorf("schemas = %s, want %s", got, now)
	}
}

// checkForeignExports creates conflicting APIExports, and passes the name of each one to `kcp
// init`. The command must fail without modifying the APIExport.
func (p *provider) checkForeignExports(url string) {
	p.Helper()
	const export = `{"apiVersion": "apis.kcp.io/v1alpha2", "kind": "APIExport", "metadata": {"name": %q}, "spec": {"resources": [
		{"name": %q, "group": %q, "schema": "v1.x", "storage": %s}]}}`
	const virtual = `{"virtual": {"reference": {"apiGroup": "kcp.socialweb.computer", "kind": "InfraEndpointSlice", "name": %q}, "identityHash": %q}}`
	for name, c := range map[string]struct{ resource, group, storage, want string }{
		"in-kcp":         {"infras", "socialweb.computer", `{"crd": {}}`, "exports infras, whose objects are in kcp (storage.crd)"},
		"other-slice":    {"infras", "socialweb.computer", fmt.Sprintf(virtual, "other", "infra-apiserver"), "exports infras, which another server serves"},
		"other-identity": {"infras", "socialweb.computer", fmt.Sprintf(virtual, "infra", "x"), `exports infras, with the identityHash "x", not "infra-apiserver"`},
		"not-ours":       {"widgets", "example.com", `{"crd": {}}`, "exports widgets.example.com, and is not managed by this program"},
	} {
		p.k.RunIn(p.T, fmt.Sprintf(export, name, c.resource, c.group, c.storage), "create", "-f", "-")
		before := p.k.Run(p.T, "get", "apiexports", name, "-o", "jsonpath={.metadata.resourceVersion}")
		p.refused("- the APIExport "+name+" "+c.want, "its APIExportEndpointSlice has no URLs", "--export NAME").with(url, "--export="+name)
		if after := p.k.Run(p.T, "get", "apiexports", name, "-o", "jsonpath={.metadata.resourceVersion}"); after != before {
			p.Errorf("%s was written", name)
		}
		if out := p.k.Run(p.T, "get", "clusterroles", "-o", "name"); strings.Contains(out, "/"+name+"-") {
			p.Errorf("a ClusterRole was created for %s:\n%s", name, out)
		}
	}
}

// checkShardCertificates checks that the shard endpoint accepts a shard's certificate and rejects
// others.
func (p *provider) checkShardCertificates(url string) {
	p.Helper()
	untrusted, err := testplane.NewAuthority("nobody")
	if err != nil {
		p.Fatal(err)
	}
	shard := p.certificateFlags(shardAuthority, "system:kcp:shard:root")
	p.refused(`does not accept the certificate of "system:kcp:shard:root" as a shard certificate`, `the CA "nobody"`).with(url, p.certificateFlags(untrusted, "system:kcp:shard:root")...)
	p.refused(`does not accept the certificate of "admin" as a shard certificate`, "--kcp-shard-allowed-names").with(url, p.certificateFlags(shardAuthority, "admin")...)
	if out := p.ok(append(shard, "--url="+url)...); strings.Contains(out, "\n? ") {
		p.Errorf("a check was inconclusive despite a shard certificate:\n%s", out)
	}
	// The command must detect a wrong path prefix, both with and without a shard certificate.
	other := p.baseURL + "/services/other"
	p.refused(other+" points to a Kubernetes API server that has no shard endpoint there", `--kcp-path-prefix="/services/other"`).with(other)
	p.refused(`this server recognizes the shard "system:kcp:shard:root", but its shard endpoint is not at `+other, `--kcp-path-prefix="/services/other"`).with(other, shard...)
}

// certificateFlags issues a client certificate. It returns the flags that make `kcp init` use this
// certificate as the shard certificate.
func (p *provider) certificateFlags(a *testplane.Authority, name string) []string {
	p.Helper()
	pair, err := a.Client(name, "system:masters")
	if err != nil {
		p.Fatal(err)
	}
	dir := p.TempDir()
	files := map[string][]byte{"tls.crt": pair.Cert, "tls.key": pair.Key}
	for file, content := range files {
		if err := os.WriteFile(filepath.Join(dir, file), content, 0o600); err != nil {
			p.Fatal(err)
		}
	}
	return []string{"--shard-client-cert-file=" + filepath.Join(dir, "tls.crt"), "--shard-client-key-file=" + filepath.Join(dir, "tls.key")}
}

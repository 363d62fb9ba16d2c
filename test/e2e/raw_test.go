//go:build e2e

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
)

const (
	base       = "/apis/socialweb.computer/v1alpha1"
	mergePatch = "application/merge-patch+json"
	applyPatch = "application/apply-patch+yaml"
)

// caller sends plain HTTP requests as one user.
type caller struct{ testhttp.Client }

func newCaller(t *testing.T, c *rest.Config) caller {
	t.Helper()
	client, err := rest.HTTPClientFor(c)
	if err != nil {
		t.Fatal(err)
	}
	return caller{testhttp.Client{HTTP: client, Server: c.Host}}
}

// reply is the response to a plain HTTP request.
type reply struct {
	code   int
	header http.Header
	body   string
	fault  metav1.Status // set if the body is a Status
}

// send sends a request. Each header has the form "Name: value".
func (c caller) send(t *testing.T, method, path, body string, headers ...string) reply {
	t.Helper()
	r, err := c.try(t, method, path, body, headers...)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// try is like send, but returns an error instead of failing the test if there is no response.
func (c caller) try(t *testing.T, method, path, body string, headers ...string) (reply, error) {
	t.Helper()
	a, err := c.Do(t.Context(), testhttp.Request{Method: method, Path: path, Body: body, Header: testhttp.Headers(headers...)})
	return reply{a.Status, a.Header, string(a.Body), a.Fault}, err
}

// begin is like send, but does not read the body of a successful response. Use it to check whether
// a request, such as a watch, is authorized.
func (c caller) begin(t *testing.T, method, path, body string, headers ...string) reply {
	t.Helper()
	resp, err := c.Open(t.Context(), testhttp.Request{Method: method, Path: path, Body: body, Header: testhttp.Headers(headers...)})
	if err != nil {
		t.Fatal(err)
	}
	if resp.StatusCode < http.StatusBadRequest {
		_ = resp.Body.Close()
		return reply{code: resp.StatusCode, header: resp.Header}
	}
	a, err := testhttp.Read(resp)
	if err != nil {
		t.Fatal(err)
	}
	return reply{a.Status, a.Header, string(a.Body), a.Fault}
}

// kind describes one of this API's kinds for table-driven tests.
type kind struct {
	name, resource, short string
	// spec is a valid spec in JSON, and "field" is the name of one of its fields. "other" and
	// "another" are two more valid values for that field.
	spec           string
	field          string
	other, another string
}

// kinds lists all kinds of the main API group. The sample AtprotoRepo never connects to a PDS. The
// sample collections refer to an AtprotoRepo that does not exist.
var kinds = append([]kind{
	{"Infra", "infras", "inf", `{"description":"one","contracts":[{"name":"web"}]}`, "description", `"two"`, `"three"`},
	{"EphemeralInfra", "ephemeralinfras", "einf", `{"description":"one","ttlSeconds":3600,"contracts":[{"name":"web"}]}`, "description", `"two"`, `"three"`},
	{"AtprotoRepo", "atprotorepos", "arepo", `{"did":"did:plc:ewvi7nxzyoun6zhxrhs64oiz","access":"None","eventSource":"Firehose"}`, "eventSource", `"Poll"`, `"Firehose"`},
}, plainKinds...)

// plainKinds are the kinds that are stored only in etcd. A ComputeContract's spec can change only
// once, so its entry has the same value twice.
var plainKinds = []kind{
	{"InfraCollection", "infracollections", "infcol", `{"repoRef":{"name":"none"}}`, "maxItems", "7", "8"},
	{"EphemeralInfraCollection", "ephemeralinfracollections", "einfcol", `{"repoRef":{"name":"none"}}`, "maxItems", "7", "8"},
	{"ComputeContract", "computecontracts", "cc", `{"image":"one"}`, "release", "true", "true"},
}

// manifest returns an object of this kind as JSON. The optional arguments are additional metadata
// fields.
func (k kind) manifest(name string, more ...string) string {
	metadata := strings.Join(append([]string{fmt.Sprintf(`"name":%q`, name)}, more...), ",")
	return fmt.Sprintf(`{"apiVersion":"socialweb.computer/v1alpha1","kind":%q,"metadata":{%s},"spec":%s}`, k.name, metadata, k.spec)
}

package kubectlinfra

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"
)

// Two guests have the same diagnostic code. The listing must print its remedy once.
func TestHostExplainsEachProblemOnce(t *testing.T) {
	t.Parallel()
	const guest = `{"metadata":{"name":%q},"status":{"diagnosticCode":"LedgerMissing","conditions":[{"type":"Ready","status":"False","message":"restore the ledger"}]}}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		items := ""
		if strings.HasSuffix(r.URL.Path, "/manageddeployments") {
			items = fmt.Sprintf(guest+","+guest, "first", "second")
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"items":[%s]}`, items)
	}))
	t.Cleanup(server.Close)
	r := runOffline(t, "host", emptyKubeconfig(t), "--server", server.URL)
	require.Equal(t, 1, strings.Count(r.out, "\nLedgerMissing: restore the ledger\n"), r.out+r.err)
}

func TestSizesHaveReadableUnits(t *testing.T) {
	require.Equal(t, "memory=2G,storage=10Gi", sizeCell(nil, new(resource.MustParse("1953125Ki")), new(resource.MustParse("10Gi"))))
}

package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testpds"
	"socialweb.computer/infra-apiserver/internal/testutil/testproxy"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// BenchmarkLogins counts the password logins at the reference PDS while a server restarts and writes a record.
func BenchmarkLogins(b *testing.B) {
	const restarts, login = 10, "com.atproto.server.createSession"
	build(b)
	pds := testpds.StartReference(b, testpds.Options{RateLimits: true})
	proxy, err := testproxy.New(pds.URL)
	require.NoError(b, err)
	defer proxy.Close() //nolint:errcheck // the benchmark is over
	e := &env{dir: b.TempDir()}
	password := filepath.Join(e.dir, "password")
	require.NoError(b, os.WriteFile(password, []byte(pds.Accounts[0].Password), 0o600))
	e.args = []string{"dev", "--data-dir", filepath.Join(e.dir, "data"), "--secure-port", "0", "--pds-port", "0", "--controller=false",
		"--pds", proxy.URL(), "--identifier", pds.Accounts[0].DID, "--password-file", password}
	var first int
	for i := range 1 + restarts {
		e.run(b)
		infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprint("start-", i)}}
		_, err := e.client.SocialwebV1alpha1().Infras().Create(b.Context(), infra, metav1.CreateOptions{})
		e.stop()
		require.NoError(b, err)
		if i == 0 {
			first = proxy.Calls(login)
		}
	}
	logins := proxy.Calls(login) - first
	addAccountRow(b, measure.Row{
		What: fmt.Sprintf("Password logins in %d restarts, at the reference PDS", restarts),
		Ours: fmt.Sprint(logins), Theirs: fmt.Sprint("the first start: ", first), Ratio: float64(logins) / float64(first), Goal: "≤ 0",
	})
}

package kubectlinfra

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
)

// Local guests cannot run Docker, so other commands make the requests that follow the dry run of a deploy.
func TestAKeyForCICanOnlyDeploy(t *testing.T) {
	t.Parallel()
	l := newLaptop(t)
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})}
	l.run(t, `install -D "$1" "$2/.local/state/infra-apiserver/admin.kubeconfig"`, p.Kubeconfig, l.sshd.Home)
	l.setStart(t, "SSH_ORIGINAL_COMMAND='kubectl-infra serve-stdio --deploy-only'")
	dir := t.TempDir()
	l.run(t, `echo '{name: blog, services: {web: {image: nginx}}}' >"$1/compose.yaml"`, dir)
	p.awaitProcessOffering(t)
	l.fails(t, 1, "cannot run Docker", `cd "$1"; kubectl-infra deploy --dry-run=server`, dir) // That check follows the writes.
	for _, command := range []string{
		"create db --data /srv/db", "exec db -- true", "backup db", "resize db --memory 600Mi",
		"backups db", "status db", "expose db 1 --host db.localhost", "expose", "expose --host db.localhost --remove",
	} {
		r := l.do(t.Context(), `cd "$1"; kubectl-infra `+command, dir)
		assert.Zero(t, r.code, "%s: %s%s", command, r.out, r.err)
		assert.NotContains(t, r.out+r.err, "--deploy-only", command)
	}
	for _, command := range []string{"recovery-key export", "backup db --claim", "delete db"} {
		l.fails(t, 1, "use a key without --deploy-only", "kubectl-infra "+command)
	}
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	l.fails(t, 1, "is not the SSH port of a guest", `kubectl-infra ssh-proxy "$1" ssh://server`, other.Listener.Addr().String())
}

//go:build e2e

package services

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testport"
)

const (
	// registryHost is the registry's address in each guest.
	registryHost     = "127.0.0.1:5000"
	registryUser     = "alice"
	registryPassword = "the-registry-password"
)

// packPrograms writes a file system with BusyBox, Miniflux, and this machine's PostgreSQL and tar. Its entry point
// takes the same variables as that of the official image.
const packPrograms = `
postgres=$(ls -d /usr/lib/postgresql/* | tail -n 1)
programs=$(echo $postgres/bin/postgres $postgres/bin/initdb $postgres/bin/pg_isready $postgres/bin/psql $postgres/bin/pg_dump /usr/bin/tar)
libraries=$(ldd $programs $postgres/lib/dict_snowball.so $postgres/lib/plpgsql.so | grep -o '/[^ ]* (' | tr -d ' (' | sort -u)
tar -c --dereference --hard-dereference --absolute-names --exclude=bitcode --exclude='llvmjit*' $programs $libraries $postgres/lib /usr/share/postgresql /usr/share/zoneinfo/UTC | tar -x 2>/dev/null
install -D /usr/bin/busybox bin/busybox || install -D /bin/busybox bin/busybox
for applet in sh cat test touch sleep; do ln -s busybox bin/$applet; done
ln -s $programs bin
install -D "$0" usr/bin/miniflux
install -d -m 1777 tmp
install -d -m 700 -o 999 var/lib/postgresql/data
mkdir -p etc
echo postgres:x:999:999::/tmp:/bin/sh >etc/passwd
install /dev/stdin bin/start-postgres <<'END'
#!/bin/sh -e
export PGDATA=/var/lib/postgresql/data
if ! test -e $PGDATA/ready; then
  echo "$POSTGRES_PASSWORD" >/tmp/password
  initdb --username="$POSTGRES_USER" --pwfile=/tmp/password --encoding=UTF8 --auth=scram-sha-256
  echo "CREATE DATABASE $POSTGRES_USER" | postgres --single postgres
  echo host all all all scram-sha-256 >>$PGDATA/pg_hba.conf
  touch $PGDATA/ready
fi
exec postgres -c listen_addresses='*' -c unix_socket_directories=/tmp
END
chmod 755 .
tar -c .`

// A registry is Debian's docker-registry, which requires a password.
type registry struct {
	address string
	// layer is the only layer of every image.
	layer descriptor
	// manifests has the last image of each repository.
	manifests map[string]descriptor
}

type descriptor struct {
	MediaType string            `json:"mediaType"`
	Digest    string            `json:"digest"`
	Size      int               `json:"size"`
	Platform  map[string]string `json:"platform,omitempty"`
}

func startRegistry(t testing.TB, w *world) *registry {
	address, err := testport.Free()
	require.NoError(t, err)
	r, dir := &registry{address: address, manifests: map[string]descriptor{}}, t.TempDir()
	hash, err := bcrypt.GenerateFromPassword([]byte(registryPassword), bcrypt.MinCost)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(dir+"/users", fmt.Appendf(nil, "%s:%s\n", registryUser, hash), 0o600))
	config := fmt.Sprintf("version: '0.1'\nhttp: {addr: %q}\nstorage: {delete: {enabled: true}, filesystem: {rootdirectory: %q}}\n", address, dir)
	if !w.publicImages {
		config += fmt.Sprintf("auth: {htpasswd: {realm: test, path: %q}}\n", dir+"/users")
	}
	require.NoError(t, os.WriteFile(dir+"/config", []byte(config), 0o600))
	server := exec.CommandContext(t.Context(), "docker-registry", "serve", dir+"/config")
	require.NoError(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // It is killed.

	var messages strings.Builder
	pack := exec.Command("sh", "-ec", cmp.Or(w.packImage, packPrograms), filepath.Join(w.Root, "bin", "miniflux.app"))
	pack.Dir, pack.Stderr = t.TempDir(), &messages
	layer, err := pack.Output()
	require.NoError(t, err, messages.String())
	r.layer = r.upload(t, "postgres", "application/vnd.oci.image.layer.v1.tar", layer)
	r.send(t, http.MethodPost, "/v2/miniflux/blobs/uploads/?from=postgres&mount="+r.layer.Digest, "", nil)
	r.pushPostgreSQL(t, "first")
	r.pushMiniflux(t, "first")
	r.forwardTo(t, w)
	return r
}

// pushMiniflux moves the tag to an image that has the given value in the variable BUILD, and optionally an entry point.
func (r *registry) pushMiniflux(t testing.TB, build string, entrypoint ...string) {
	r.push(t, "miniflux", "2", map[string]any{"Entrypoint": entrypoint, "Cmd": []string{"/usr/bin/miniflux"}, "Env": []string{"PATH=/bin", "BUILD=" + build}})
}

// pushPostgreSQL does the same for the database.
func (r *registry) pushPostgreSQL(t testing.TB, build string, entrypoint ...string) {
	r.push(t, "postgres", "latest", map[string]any{
		"User": "postgres", "Cmd": []string{"start-postgres"}, "Env": []string{"PATH=/bin", "BUILD=" + build}, "StopSignal": "SIGINT",
		"Volumes": map[string]struct{}{"/var/lib/postgresql/data": {}}, "Entrypoint": entrypoint,
	})
}

func (r *registry) push(t testing.TB, name, tag string, settings map[string]any) {
	const manifestType = "application/vnd.oci.image.manifest.v1+json"
	config, err := json.Marshal(map[string]any{
		"os": "linux", "architecture": runtime.GOARCH, "config": settings, "rootfs": map[string]any{"type": "layers", "diff_ids": []string{r.layer.Digest}},
	})
	require.NoError(t, err)
	manifest, err := json.Marshal(map[string]any{
		"schemaVersion": 2, "mediaType": manifestType, "layers": []descriptor{r.layer}, "config": r.upload(t, name, "application/vnd.oci.image.config.v1+json", config),
	})
	require.NoError(t, err)
	r.send(t, http.MethodPut, "/v2/"+name+"/manifests/"+tag, manifestType, manifest)
	r.manifests[name] = describe(manifestType, manifest)
}

// pushOtherPlatform moves the tag of Miniflux to an index with the same image for this machine, and a new one for s390x.
func (r *registry) pushOtherPlatform(t testing.TB) {
	const indexType = "application/vnd.oci.image.index.v1+json"
	own := r.manifests["miniflux"]
	r.push(t, "miniflux", "other", map[string]any{"Env": []string{"BUILD=" + rand.Text()}})
	other := r.manifests["miniflux"]
	r.manifests["miniflux"] = own
	own.Platform = map[string]string{"os": "linux", "architecture": runtime.GOARCH}
	other.Platform = map[string]string{"os": "linux", "architecture": "s390x"}
	index, err := json.Marshal(map[string]any{"schemaVersion": 2, "mediaType": indexType, "manifests": []descriptor{other, own}})
	require.NoError(t, err)
	r.send(t, http.MethodPut, "/v2/miniflux/manifests/2", indexType, index)
}

func describe(mediaType string, content []byte) descriptor {
	return descriptor{MediaType: mediaType, Digest: fmt.Sprintf("sha256:%x", sha256.Sum256(content)), Size: len(content)}
}

func (r *registry) upload(t testing.TB, name, mediaType string, content []byte) descriptor {
	d := describe(mediaType, content)
	location := r.send(t, http.MethodPost, "/v2/"+name+"/blobs/uploads/", "", nil)
	r.send(t, http.MethodPut, strings.TrimPrefix(location, "http://"+r.address)+"&digest="+d.Digest, "application/octet-stream", content)
	return d
}

// send makes a request, and returns the location in the response.
func (r *registry) send(t testing.TB, method, path, contentType string, body []byte) string {
	request, err := http.NewRequestWithContext(t.Context(), method, "http://"+r.address+path, bytes.NewReader(body))
	require.NoError(t, err)
	request.SetBasicAuth(registryUser, registryPassword)
	request.Header.Set("Content-Type", contentType)
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()             //nolint:errcheck // the body is only read
	message, _ := io.ReadAll(response.Body) // It only explains a failure.
	require.Less(t, response.StatusCode, 300, "%s %s: %s", method, path, message)
	return response.Header.Get("Location")
}

// forwardTo makes the registry available in every guest, which cannot reach the loopback interface of its host.
func (r *registry) forwardTo(t testing.TB, w *world) {
	var tasks sync.WaitGroup
	var open sync.Map
	t.Cleanup(tasks.Wait)
	tasks.Go(func() {
		for ctx := t.Context(); ctx.Err() == nil; time.Sleep(retryInterval) {
			list, err := w.api.ComputeContracts().List(ctx, metav1.ListOptions{})
			if err != nil {
				continue
			}
			for _, cc := range list.Items {
				if cc.Status.Receipt == nil || cc.Status.Phase.Finished() {
					continue
				}
				if _, found := open.LoadOrStore(cc.Name, true); !found {
					tasks.Go(func() {
						defer open.Delete(cc.Name)
						ssh := w.Command(ctx, "infra", "ssh", "cc/"+cc.Name, "-N", "-R", registryHost+":"+r.address)
						ssh.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
						ssh.Cancel = func() error { return syscall.Kill(-ssh.Process.Pid, syscall.SIGTERM) }
						_ = ssh.Run() // It ends with the guest.
					})
				}
			}
		}
	})
}

package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/clientv3util"
	"go.uber.org/zap"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"socialweb.computer/infra-apiserver/internal/installation/localserver"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/scheme"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

const many = 10000

// BenchmarkMany measures the costs that depend on the number of records: startup, a consistent list
// and memory.
func BenchmarkMany(b *testing.B) {
	var empty int64
	e := start(b, nil)
	empty = e.rss(b)
	e.stop()
	e.token = e.login(b)
	e.fill(b, many)
	e.benchStart(b)
	e.benchList(b)
	e.benchMemory(b, empty)
}

// benchStart measures how long the server takes to start with an empty store. The baselines are one
// export of the repository, and a restart with the filled store.
func (e *env) benchStart(b *testing.B) {
	b.Helper()
	var ours, theirs, rebuilt, stored, restarted times
	for range 3 {
		begin := time.Now()
		if err := e.export(b.Context(), e.did()); err != nil {
			b.Fatal(err)
		}
		theirs, stored = append(theirs, time.Since(begin)), append(stored, bareTransactions(b))
		if err := os.RemoveAll(filepath.Join(e.dir, "data")); err != nil {
			b.Fatal(err)
		}
		begin = time.Now()
		e.run(b) // returns when the first consistent list succeeds
		ours = append(ours, time.Since(begin))
		rebuilt = append(rebuilt, e.resyncTime(b))
		e.stop()
		begin = time.Now()
		e.run(b)
		restarted = append(restarted, time.Since(begin))
		if len(ours) < 3 {
			e.stop()
		}
	}
	add(b, result{
		what: fmt.Sprintf("Views rebuilt from %d records", many), ours: rebuilt.String(), theirs: "one getRepo: " + theirs.String(),
		goal:  measure.NearFloor(theirs.median(), theirs.median(), stored.median()),
		floor: ratio(theirs.median()+stored.median(), theirs.median()),
		where: "validating, converting and encoding each record, decoding it in the watch cache, and one etcd transaction per object, which gives each object its own resourceVersion",
	}, ratio(rebuilt.median(), theirs.median()))
	add(b, result{
		what: fmt.Sprintf("First start over %d records, to the first consistent list", many), ours: ours.String(), theirs: "a restart: " + restarted.String(), goal: "≤ 1.5",
		where: "starting the process, etcd, PDS session, certificates and API server; rebuilding the views; one full list",
	}, ratio(ours.median(), restarted.median()))
}

// bareTransactions returns how long an empty etcd takes for one transaction per record, with a view and an identity.
func bareTransactions(b *testing.B) time.Duration {
	b.Helper()
	etcd, err := localserver.StartEtcd(b.Context(), filepath.Join(b.TempDir(), "etcd"))
	require.NoError(b, err)
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{etcd.Endpoint()}, Logger: zap.NewNop()})
	require.NoError(b, err)
	each, err := storeCall{n: many, callers: 128, do: func(ctx context.Context, c storeSide, i int) error {
		view, identity := fmt.Sprint("/views/", i), fmt.Sprint("/uids/", i)
		_, err := c.Txn(ctx).If(clientv3util.KeyMissing(view), clientv3util.KeyMissing(identity)).
			Then(clientv3.OpPut(view, kibibyte), clientv3.OpPut(identity, view)).Commit()
		return err
	}}.each(b.Context(), storeSide{Client: client})
	require.NoError(b, errors.Join(err, client.Close(), etcd.Close()))
	return many * each
}

// resyncTime returns the duration of the first full resync, from the server's log.
func (e *env) resyncTime(b *testing.B) time.Duration {
	b.Helper()
	log, err := os.ReadFile(filepath.Join(e.dir, "data", "server.log"))
	if err != nil {
		b.Fatal(err)
	}
	_, rest, found := strings.Cut(string(log), `"Finished a full resync of the repository"`)
	line, _, _ := strings.Cut(rest, "\n")
	_, took, _ := strings.Cut(line, `took="`)
	took, _, _ = strings.Cut(took, `"`)
	d, err := time.ParseDuration(took)
	if !found || err != nil {
		b.Fatalf("log line = %q (%v), want a finished resync with its duration", line, err)
	}
	return d
}

func (e *env) benchList(b *testing.B) {
	b.Helper()
	ours, theirs := alternate(b, 5, func(ctx context.Context, _ int) error { return e.list(ctx) }, func(ctx context.Context, _ int) error {
		var all []any
		if err := e.pages(ctx, func(page json.RawMessage) (n int, err error) {
			var records []any
			err = json.Unmarshal(page, &records)
			all = append(all, records...)
			return len(records), err
		}); err != nil {
			return err
		}
		if len(all) < many {
			return fmt.Errorf("paged %d records, want %d", len(all), many)
		}
		return nil
	})
	rawOurs, rawTheirs := alternate(b, 5, func(ctx context.Context, _ int) error {
		body, err := e.client.SocialwebV1alpha1().RESTClient().Get().Resource("infras").Do(ctx).Raw()
		if err == nil && len(body) < many*100 {
			err = fmt.Errorf("the list has %d bytes, want at least %d", len(body), many*100)
		}
		return err
	}, func(ctx context.Context, _ int) error {
		return e.pages(ctx, func(page json.RawMessage) (int, error) { return bytes.Count(page, []byte(`"uri"`)), nil })
	})
	list, err := e.client.SocialwebV1alpha1().Infras().List(b.Context(), metav1.ListOptions{})
	require.NoError(b, err)
	data := mustJSON(b, list)
	encoded, decoded := alternate(b, 5,
		func(context.Context, int) error { return json.NewEncoder(io.Discard).Encode(list) },
		func(context.Context, int) error { // as client-go does
			return runtime.DecodeInto(scheme.Codecs.UniversalDeserializer(), data, &v1alpha1.InfraList{})
		})
	add(b, result{
		what: fmt.Sprintf("Consistent LIST of %d objects", many), ours: ours.String(), theirs: "paging listRecords: " + theirs.String(),
		goal: measure.NearFloor(theirs.median(), encoded.median(), decoded.median()), where: "encoding the list in the server, and decoding it in the client",
	}, ratio(ours.median(), theirs.median()))
	add(b, result{
		what: fmt.Sprintf("The same without decoding: %d objects as bytes", many), ours: rawOurs.String(), theirs: "paging listRecords, undecoded: " + rawTheirs.String(), goal: "—",
		where: "the server's own time: the barrier, encoding from the watch cache, TLS",
	}, ratio(rawOurs.median(), rawTheirs.median()))
}

// pages lists the collection at the PDS and passes each page to the given function. That function
// must return the number of records in the page.
func (e *env) pages(ctx context.Context, records func(json.RawMessage) (int, error)) error {
	for cursor := ""; ; {
		var page struct {
			Cursor  string
			Records json.RawMessage
		}
		if err := e.xrpc(ctx, http.MethodGet, fmt.Sprintf("com.atproto.repo.listRecords?repo=%s&collection=%s&limit=100&cursor=%s", e.did(), collection, cursor), nil, &page); err != nil {
			return err
		}
		n, err := records(page.Records)
		if err != nil {
			return err
		}
		if n == 0 || page.Cursor == "" {
			return nil
		}
		cursor = page.Cursor
	}
}

// benchMemory reports the growth of the server's resident memory per object.
func (e *env) benchMemory(b *testing.B, empty int64) {
	b.Helper()
	full := e.rss(b)
	perObject := float64(full-empty) / many
	size := len(mustJSON(b, record("record 0")))
	add(b, result{
		what: "Resident memory per object (server, cache and embedded etcd)", ours: fmt.Sprintf("%.1f KiB (%d MiB in total)", perObject/1024, full>>20),
		theirs: fmt.Sprintf("its record as JSON: %d B", size), goal: "—", where: "the watch cache's object, etcd's page cache, uncollected garbage from the last list",
	}, perObject/float64(size))
}

func (e *env) rss(b *testing.B) int64 {
	b.Helper()
	return memoryOf(b, e.cmd.Process.Pid, "VmRSS")
}

// memoryOf returns a field of a process's status in bytes.
func memoryOf(b *testing.B, pid int, field string) int64 {
	b.Helper()
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		b.Fatal(err)
	}
	for line := range bytes.Lines(data) {
		if f := strings.Fields(string(line)); len(f) > 1 && f[0] == field+":" {
			kib, err := strconv.ParseInt(f[1], 10, 64)
			if err != nil {
				b.Fatal(err)
			}
			return kib << 10
		}
	}
	b.Fatalf("the process status has no %s line", field)
	return 0
}

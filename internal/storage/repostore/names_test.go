package repostore

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/storage"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
)

func prefixed(prefix string) *Collection {
	c := aCollection("col", 1000)
	c.NamePrefix = prefix
	return c
}

// followingWith returns a replica that follows an account with the given records.
func followingWith(t *testing.T, col *Collection, rkeys ...string) *collector {
	t.Helper()
	side := newMemRepo(sideDID)
	for _, rkey := range rkeys {
		side.editExternally(recordKey(rkey), widgetRecord("theirs"))
	}
	c := collecting(newWorld(t), "A", side, AccessRead)
	c.collect(col)
	return c
}

func TestPrefixKeepsTheNamesOfTheDefaultRepositoryFree(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("a", 253)
	c := followingWith(t, prefixed("carol-"), "web", "Not_A_Name", long)
	require.ElementsMatch(t, []string{"carol-web", "carol-" + objectdb.NameOf("Not_A_Name"), objectdb.PrefixedName("carol-", long)}, c.names())
	require.Len(t, objectdb.PrefixedName("carol-", long), len("carol-r-")+12)

	c.repo.editExternally(recordKey("web"), widgetRecord("mine"))
	mine, err := c.get(c.ctx(), "web")
	require.NoError(t, err)
	require.Equal(t, "mine", mine.Spec.Text)
	require.Empty(t, c.m().state().Conflicts)
}

func TestPrefixAppliesToViewsThatAreBuiltFromAnExport(t *testing.T) {
	t.Parallel()
	var rkeys, want []string
	for i := range 2 * rebuildMin {
		rkeys, want = append(rkeys, fmt.Sprintf("r%02d", i)), append(want, fmt.Sprintf("carol-r%02d", i))
	}
	c := followingWith(t, prefixed("carol-"), rkeys...)
	require.Equal(t, want, c.names())
	require.Equal(t, 1, c.side.count("export"))
}

func TestNewPrefixNamesOnlyRecordsWithoutAnObject(t *testing.T) {
	t.Parallel()
	c := followingWith(t, nil, "db", "web")
	_, err := c.create(c.ctx(), aWidget("web", "mine"))
	require.NoError(t, err)
	c.collect(prefixed(""))
	c.deliverSide()
	before := c.uids()
	require.Len(t, c.s().state().Conflicts, 1)

	c.collect(prefixed("carol-"))
	c.side.editExternally(recordKey("db"), widgetRecord("edited"))
	c.deliverSide()
	require.Equal(t, []string{"carol-web", "db"}, c.names())
	require.Equal(t, before["db"], c.uids()["db"])
	require.Empty(t, c.s().state().Conflicts)
}

func TestBindingARecordUnderAnotherNameEndsItsConflict(t *testing.T) {
	t.Parallel()
	c := followingWith(t, prefixed(""), "web")
	c.deliverSide()
	c.repo.editExternally(recordKey("web"), widgetRecord("mine"))
	c.deliverAll()
	require.Len(t, c.m().state().Conflicts, 1)

	_, err := c.create(c.ctx(), following("my-web", testRepo, recordURIOf("web")))
	require.NoError(t, err)
	c.deliverAll()
	require.Empty(t, c.m().state().Conflicts)
	require.False(t, c.m().hasWork(), "the record would be read again every two seconds")
}

func TestUnfinishedWriteDoesNotBlockAPrefixedRecordWithTheSameKey(t *testing.T) {
	t.Parallel()
	c := followingWith(t, prefixed("carol-"))
	c.deliverSide()
	put := c.gates.stop("create.before-put")
	create := start(func() (*widget, error) { return c.create(c.ctx(), aWidget("web", "mine")) })
	put.reached(t)
	c.side.editExternally(recordKey("web"), widgetRecord("theirs"))
	c.deliverSide()
	c.isChild("carol-web", prefixed("carol-"))
	put.release()
	require.NoError(t, awaitResult(t, "the create request", create).err)
}

func TestRequestForOneNameWaitsOnlyForRepositoriesThatCouldServeIt(t *testing.T) {
	t.Parallel()
	c := followingWith(t, prefixed("carol-"))
	c.side.setDown(atproto.ErrRepoInactive)
	_, err := c.get(c.ctx(), "web")
	require.True(t, storage.IsNotFound(err), "got %v, want 404", err)
	_, err = c.get(c.ctx(), "carol-web")
	require.True(t, apierrors.IsServiceUnavailable(err), "got %v, want 503", err)

	c.collect(prefixed(""))
	_, err = c.get(c.ctx(), "web")
	require.True(t, apierrors.IsServiceUnavailable(err), "without a prefix: got %v, want 503", err)
}

// The object keeps its name from before the prefix, so only its identity connects it to the repository.
func TestStaleReadsNeverOmitALostView(t *testing.T) {
	t.Parallel()
	old := followingWith(t, prefixed(""), "web")
	before := old.uids()
	old.wipe()
	c := collecting(old.world, "B", old.side, AccessRead)
	c.mountSide(AccessRead, func(m *MountedRepo) { m.StaleReads = true })
	c.collect(prefixed("carol-"))
	c.side.setDown(atproto.ErrUnavailable)

	_, err := c.get(c.ctx(), "web")
	require.True(t, apierrors.IsServiceUnavailable(err), "GET: got %v, want 503", err)
	_, err = c.list(c.ctx())
	require.True(t, apierrors.IsServiceUnavailable(err), "LIST: got %v, want 503", err)
	_, err = c.get(c.ctx(), "other")
	require.True(t, storage.IsNotFound(err), "another name: got %v, want 404", err)

	c.side.setDown(nil)
	restored, err := c.get(c.ctx(), "web")
	require.NoError(t, err)
	require.Equal(t, before["web"], restored.UID)
	c.side.setDown(atproto.ErrUnavailable)
	require.Equal(t, []string{"web"}, c.names())
}

func TestCollectionThatAppearsDuringAnIngestGivesItsPrefix(t *testing.T) {
	t.Parallel()
	c := followingWith(t, nil, "web")
	read := c.gates.stop("ingest.before-record")
	ingest := start(func() (*widget, error) {
		return nil, c.store.ingest(c.ctx(), c.s(), recordKey("web"), ingestOptions{caughtUp: true})
	})
	read.reached(t)
	c.collect(prefixed("carol-"))
	read.release()
	require.NoError(t, awaitResult(t, "the ingest", ingest).err)
	require.Equal(t, []string{"carol-web"}, c.names())
}

// The PDS reports a new commit, but hangs on every call that would read it.
func TestStaleReadsStopWaitingForAPDSThatAnswersOnlySomeCalls(t *testing.T) {
	t.Parallel()
	c := followingWith(t, prefixed("carol-"), "web")
	c.hub.checkTimeout = 50 * time.Millisecond
	c.mountSide(AccessRead, func(m *MountedRepo) { m.StaleReads = true })
	c.names()
	c.side.editExternally(recordKey("web"), widgetRecord("edited"))
	var hangs atomic.Bool
	c.side.hook = func(ctx context.Context, call string, _ atproto.Key) memFault {
		if call == "latest" {
			return memFault{}
		}
		if hangs.Load() {
			select {
			case <-ctx.Done():
			case <-t.Context().Done():
			}
		}
		return memFault{err: atproto.ErrUnavailable}
	}
	c.names()
	hangs.Store(true)
	c.s().noteResponse("", nil)
	ctx, cancel := context.WithTimeout(c.ctx(), staleReadTimeout-time.Second)
	defer cancel()
	_, err := c.get(ctx, "carol-web")
	require.NoError(t, err)
	for range 3 {
		_, err = c.list(ctx)
		require.NoError(t, err)
	}
}

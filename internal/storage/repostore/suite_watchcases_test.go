package repostore

import (
	"context"
	"testing"
	"time"

	st "k8s.io/apiserver/pkg/storage/testing"
)

// watchCases returns the cases for upstream's watcher_tests.go.
func watchCases() []suiteCase {
	created := suiteOptions{created: true}
	return []suiteCase{
		{function: "RunTestWatch", run: plain(st.RunTestWatch)},
		{function: "RunTestWatchFromZero", notCached: cacheHistory, run: func(ctx context.Context, t *testing.T, r suiteRun) {
			st.RunTestWatchFromZero(ctx, t, r.s, r.compact)
		}},
		{function: "RunTestWatchFromZero", variant: "up to the compaction",
			note: "go test shows it as skipped: upstream skips it after the earlier steps pass", notRaw: "the whole case runs raw", run: func(ctx context.Context, t *testing.T, r suiteRun) {
				st.RunTestWatchFromZero(ctx, t, r.s, nil)
			}},
		{function: "RunTestDeleteTriggerWatch", run: plain(st.RunTestDeleteTriggerWatch)},
		{function: "RunTestWatchFromNonZero", run: plain(st.RunTestWatchFromNonZero)},
		{function: "RunTestDelayedWatchDelivery", run: func(ctx context.Context, t *testing.T, r suiteRun) {
			st.RunTestDelayedWatchDelivery(ctx, t, &delayed{suiteStore: r.s, t: t})
		}},
		{function: "RunTestWatchError", notCached: cacheDecoded, run: func(ctx context.Context, t *testing.T, r suiteRun) { st.RunTestWatchError(ctx, t, r.s) }},
		{function: "RunTestWatchWithUnsafeDelete", notCached: cacheDecoded, run: func(ctx context.Context, t *testing.T, r suiteRun) {
			st.RunTestWatchWithUnsafeDelete(ctx, t, r.s, corruptError(t))
		}},
		{function: "RunTestWatchContextCancel", run: plain(st.RunTestWatchContextCancel)},
		{function: "RunTestWatcherTimeout", timed: true, run: plain(st.RunTestWatcherTimeout)},
		{function: "RunTestWatchDeleteEventObjectHaveLatestRV", run: plain(st.RunTestWatchDeleteEventObjectHaveLatestRV)},
		{function: "RunTestWatchInitializationSignal", run: func(ctx context.Context, t *testing.T, r suiteRun) {
			st.RunTestWatchInitializationSignal(ctx, t, withoutDeadline{r.s, t})
		}},
		{function: "RunOptionalTestProgressNotify", options: suiteOptions{progressNotify: time.Second}, notCached: cacheProgress,
			run: func(ctx context.Context, t *testing.T, r suiteRun) {
				st.RunOptionalTestProgressNotify(ctx, t, r.s, r.increaseRV)
			}},
		{function: "RunTestClusterScopedWatch", options: suiteOptions{indexed: true, clusterScoped: true}, run: plain(st.RunTestClusterScopedWatch)},
		{function: "RunTestNamespaceScopedWatch", options: suiteOptions{indexed: true}, run: plain(st.RunTestNamespaceScopedWatch)},
		{function: "RunTestWatchDispatchBookmarkEvents", options: suiteOptions{progressNotify: time.Second},
			run: func(ctx context.Context, t *testing.T, r suiteRun) {
				st.RunTestWatchDispatchBookmarkEvents(ctx, t, &bookmarked{withoutDeadline: withoutDeadline{r.s, t}, awaited: true}, r.cached)
			}},
		{function: "RunTestOptionalWatchBookmarksWithCorrectResourceVersion", notRaw: noRawBookmarks, run: func(ctx context.Context, t *testing.T, r suiteRun) {
			st.RunTestOptionalWatchBookmarksWithCorrectResourceVersion(ctx, t, &bookmarked{withoutDeadline: withoutDeadline{r.s, t}})
		}},
		{function: "RunSendInitialEventsBackwardCompatibility", run: plain(st.RunSendInitialEventsBackwardCompatibility)},
		{function: "RunWatchSemantics", options: created, setsGate: true, run: plain(st.RunWatchSemantics)},
		{function: "RunWatchSemanticInitialEventsExtended", options: created, setsGate: true, run: plain(st.RunWatchSemanticInitialEventsExtended)},
		{function: "RunWatchListMatchSingle", options: created, setsGate: true, run: plain(st.RunWatchListMatchSingle)},
		{function: "RunWatchErrorIsBlockingFurtherEvents", notCached: cacheDecoded, run: func(ctx context.Context, t *testing.T, r suiteRun) {
			st.RunWatchErrorIsBlockingFurtherEvents(ctx, t, r.s)
		}},
	}
}

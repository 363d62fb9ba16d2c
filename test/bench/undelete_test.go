package bench

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/test/bench/measure"
)

// undeleteRows measures how much longer a release takes if the host keeps the disk. It also
// measures how long an undelete takes. For comparison, the argument "request" is the time from
// requesting a new guest to getting a shell.
func undeleteRows(b *testing.B, two *twoInstallations, request time.Duration) []measure.Row {
	b.Helper()
	e := two.requester
	// Start each sample while the firehoses are idle. Vary the delay, so that each sample starts at
	// a different point of the PDS's polling period.
	whenIdle := func(i int, do func() error) (time.Duration, error) {
		time.Sleep(2*idlePeriod + time.Duration(i)*idlePeriod/singleGuests)
		begin := time.Now()
		err := do()
		return time.Since(begin), err
	}
	plugin := func(ctx context.Context, args ...string) error {
		if out, err := exec.CommandContext(ctx, program("kubectl-infra"), append(args, "--kubeconfig", e.kubeconfig())...).CombinedOutput(); err != nil {
			return fmt.Errorf("kubectl infra %v: %w: %s", args, err, out)
		}
		return nil
	}
	release := func(keepSeconds int) func(context.Context, int) (time.Duration, error) {
		return func(ctx context.Context, i int) (time.Duration, error) {
			patch := fmt.Appendf(nil, `{"spec":{"keepEndedSeconds":%d}}`, keepSeconds)
			_, err := two.hosting.ComputeOffers().Patch(ctx, "bench", types.MergePatchType, patch, metav1.PatchOptions{})
			name := fmt.Sprintf("keep-%d-%d", keepSeconds, i)
			if err := errors.Join(err, e.requestShell(ctx, name)); err != nil {
				return 0, err
			}
			return whenIdle(i, func() error { return e.remove(ctx, name) })
		}
	}
	const day = 86400
	releases := measure.Turns(b, 0, singleGuests, release(day), release(0))
	_, err := two.hosting.ComputeOffers().Patch(b.Context(), "bench", types.MergePatchType, []byte(`{"spec":{"keepEndedSeconds":null}}`), metav1.PatchOptions{})
	require.NoError(b, errors.Join(err, e.requestShell(b.Context(), "undo")))
	after := func(first, timed string) func(context.Context, int) (time.Duration, error) {
		return func(ctx context.Context, i int) (time.Duration, error) {
			if err := plugin(ctx, first, "undo", "c0"); err != nil {
				return 0, err
			}
			return whenIdle(i, func() error { return plugin(ctx, timed, "undo", "c0") })
		}
	}
	back := measure.Turns(b, 0, singleGuests, after("stage", "undelete"), after("stop", "start"))
	require.NoError(b, e.remove(b.Context(), "undo"))
	return []measure.Row{{
		What: "Deletion of an Infra whose disk is kept", Ours: releases[0].String(), Theirs: "without keeping: " + releases[1].String(),
		Ratio: releases[0].Median().Seconds() / releases[1].Median().Seconds(), Goal: "≤ 1.1",
	}, {
		What: "`kubectl infra undelete`", Ours: back[0].String(), Theirs: fmt.Sprintf("`start`: %s, plus a request: %s", back[1], measure.Round(request)),
		Ratio: back[0].Median().Seconds() / (back[1].Median() + request).Seconds(), Goal: "≤ 1",
		Where: "the command makes a complete request and then boots the guest; it has not been profiled",
	}}
}

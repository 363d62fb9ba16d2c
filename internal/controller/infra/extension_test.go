package infra

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	testclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// lateEdit is a fake API whose record has an edit that only a successful read reveals.
type lateEdit struct {
	refusing
	readTime time.Duration
	readErr  error
	ingested bool
}

func (a *lateEdit) CheckRecord(ctx context.Context, _ Key) error {
	select {
	case <-time.After(a.readTime):
	case <-ctx.Done():
		return ctx.Err()
	}
	a.ingested = a.readErr == nil
	return a.readErr
}

func (a *lateEdit) UpdateStatus(ctx context.Context, d *lifecycle.Deployment) (*lifecycle.Deployment, error) {
	if a.ingested {
		return nil, apierrors.NewConflict(v1alpha1.Resource("ephemeralinfras"), d.Name, errors.New("the object has been modified"))
	}
	return a.refusing.UpdateStatus(ctx, d)
}

func TestADeadlineYieldsToAnExtensionWhoseEventIsLate(t *testing.T) {
	limited := apierrors.NewTooManyRequests("rate limited", 3600)
	for name, c := range map[string]struct {
		api     lateEdit
		overdue time.Duration
		ends    bool
	}{
		"a quick read":                 {},
		"a slow record and slow proof": {api: lateEdit{readTime: 19 * time.Second}},
		"a quick read long afterwards": {overdue: time.Hour},
		"a rate limit":                 {api: lateEdit{readErr: limited}, overdue: 299 * time.Second},
		"a stale answer":               {api: lateEdit{readErr: errStaleRead}, overdue: 299 * time.Second},
		"a lasting rate limit":         {api: lateEdit{readErr: limited}, overdue: 5 * time.Minute, ends: true},
		"lasting stale answers":        {api: lateEdit{readErr: errStaleRead}, overdue: 5 * time.Minute, ends: true},
		"an outage":                    {api: lateEdit{readErr: apierrors.NewServiceUnavailable("PDS unavailable")}, ends: true},
		"a read that hangs":            {api: lateEdit{readTime: time.Hour}, ends: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := &lifecycle.Deployment{Kind: lifecycle.KindEphemeralInfra, ObjectMeta: metav1.ObjectMeta{Name: "job", UID: "1"}}
				d.Spec.Record, d.Status.ExpiresAt = &v1alpha1.RecordBinding{}, new(metav1.Now())
				reconcile := NewReconciler(&c.api, &fakeCache{deployment: d}, testclock.NewFakePassiveClock(time.Now().Add(c.overdue)))
				_, err := reconcile(t.Context(), Key{lifecycle.KindEphemeralInfra, framework.DefaultWorkspace, "job"})
				if c.ends {
					require.NoError(t, err)
					require.Equal(t, v1alpha1.EndedDeadline, c.api.written.Status.EndReason)
					return
				}
				require.Error(t, err, "without an error, nothing repeats the reconcile")
				require.Equal(t, c.api.ingested, apierrors.IsConflict(err))
				delay, _ := apierrors.SuggestsClientDelay(err)
				require.Zero(t, delay, "the queue would wait for this Retry-After")
				require.Zero(t, c.api.statuses+c.api.ends)
			})
		})
	}
}

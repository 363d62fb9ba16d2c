package setup

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	apisv1alpha2 "github.com/kcp-dev/sdk/apis/apis/v1alpha2"
	cachev1alpha1 "github.com/kcp-dev/sdk/apis/cache/v1alpha1"
	conditionsv1alpha1 "github.com/kcp-dev/sdk/apis/third_party/conditions/apis/conditions/v1alpha1"
	corev1 "k8s.io/api/core/v1"
)

// conditions parses conditions of the form TYPE=STATUS.
func conditions(all ...string) conditionsv1alpha1.Conditions {
	var out conditionsv1alpha1.Conditions
	for _, c := range all {
		name, status, _ := strings.Cut(c, "=")
		out = append(out, conditionsv1alpha1.Condition{
			Type: conditionsv1alpha1.ConditionType(name), Status: corev1.ConditionStatus(status), Reason: "Because", Message: "of something",
		})
	}
	return out
}

func TestCachedFault(t *testing.T) {
	all := []string{"ResourceValid=True", "IdentityValid=True", "ReplicationStarted=True"}
	for name, c := range map[string]struct {
		conditions []string
		phase      cachev1alpha1.CachedResourcePhaseType
		want       string // empty if no fault is expected
	}{
		"ready":          {all, "Ready", ""},
		"not reconciled": {nil, "", "is not being reconciled"},
		"not started":    {all[:2], "Initializing", "ReplicationStarted=Unknown"},
		"invalid":        {[]string{"ResourceValid=False", "IdentityValid=True"}, "Initializing", "ResourceValid=False Because of something, ReplicationStarted=Unknown"},
		"deleting":       {all, "Deleting", "is Deleting"},
	} {
		f := cachedFault("it", &cachev1alpha1.CachedResourceStatus{Phase: c.phase, Conditions: conditions(c.conditions...)})
		if (f == nil) != (c.want == "") || f != nil && !strings.Contains(f.Fault, c.want) {
			t.Errorf("%s: finding = %v, want %q", name, f, c.want)
		}
		if f != nil && len(c.conditions) == 0 && !strings.Contains(f.Remedy, "--feature-gates=CacheAPIs=true") {
			t.Errorf("%s: finding = %v, want a remedy that names the feature gate", name, f)
		}
	}
}

func TestExportFault(t *testing.T) {
	for name, c := range map[string]struct {
		conditions []string
		want       string
	}{
		"ready":           {[]string{"IdentityValid=True"}, ""},
		"not reconciled":  {nil, "is not being reconciled"},
		"no identity":     {[]string{"IdentityValid=False"}, "IdentityValid=False Because of something"},
		"other condition": {[]string{"Other=True"}, "IdentityValid=Unknown"},
	} {
		f := exportFault("it", &apisv1alpha2.APIExportStatus{Conditions: conditions(c.conditions...)})
		if (f == nil) != (c.want == "") || f != nil && !strings.Contains(f.Fault, c.want) {
			t.Errorf("%s: finding = %v, want %q", name, f, c.want)
		}
	}
}

func TestAwait(t *testing.T) {
	missing, broken := &Finding{Fault: "missing"}, errors.New("broken")
	asked := 0
	if f, err := await(t.Context(), time.Minute, func(context.Context) (*Finding, error) {
		asked++
		if asked == 1 {
			return nil, broken // This error is transient.
		}
		return nil, nil
	}); f != nil || err != nil || asked != 2 {
		t.Errorf("await = %v, %v after %d attempts, want success after 2", f, err, asked)
	}
	if f, err := await(t.Context(), time.Millisecond, func(context.Context) (*Finding, error) { return missing, nil }); f != missing || err != nil {
		t.Errorf("await = %v, %v; want the last finding", f, err)
	}
	if f, err := await(t.Context(), time.Millisecond, func(context.Context) (*Finding, error) { return nil, broken }); f != nil || !errors.Is(err, broken) {
		t.Errorf("await = %v, %v; want the last error", f, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if f, err := await(ctx, time.Minute, func(context.Context) (*Finding, error) { return missing, nil }); f != nil || !errors.Is(err, context.Canceled) {
		t.Errorf("await = %v, %v; want context.Canceled", f, err)
	}
}

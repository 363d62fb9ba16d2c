package hosting

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/klog/v2"
	"k8s.io/klog/v2/textlogger"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// failingProvider fails to observe its guests while err is set.
type failingProvider struct {
	provider.Provider
	err error
}

func (*failingProvider) OwnDisk() bool { return false }

func (*failingProvider) Plan(*provider.Deployment) (*provider.Plan, error) {
	return &provider.Plan{}, nil
}

func (p *failingProvider) Observe(context.Context, provider.Ref) (*provider.Observed, error) {
	return &provider.Observed{}, p.err
}

func TestDefaultLogHasEachErrorOfAProviderOnce(t *testing.T) {
	var log strings.Builder
	ctx := klog.NewContext(t.Context(), textlogger.NewLogger(textlogger.NewConfig(textlogger.Output(&log))))
	r, p, full := NewReconciler(nil, nil, nil, nil, "host", clock.RealClock{}), &failingProvider{}, errors.New("the disk is full")
	for _, step := range []struct {
		err  error
		want int
	}{{full, 1}, {full, 1}, {nil, 1}, {full, 2}} {
		p.err = step.err
		_, err := r.observe(ctx, Key{Name: "web"}, &v1alpha1.ManagedDeployment{}, p)
		require.Equal(t, step.err != nil, err != nil)
		require.Equal(t, step.want, strings.Count(log.String(), full.Error()))
	}
}

package components

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"
	"k8s.io/klog/v2/textlogger"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/hosting/clientset/versioned/typed/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// world is a test API server with helpers that create and inspect ManagedDeployments.
type world struct {
	*testing.T
	dev *testdev.Dev
	api typed.ManagedDeploymentInterface
	// The controllers write their log to this writer. If it is nil, they use the process's log.
	log io.Writer
	// handles maps DIDs to the handles that the controllers log.
	handles map[string]string
	// clock is the controllers' clock. If it is nil, they use the real clock.
	clock clock.WithTicker
	// If transport is set, it wraps the HTTP transport of the controllers.
	transport func(http.RoundTripper) http.RoundTripper
}

func newWorld(t *testing.T) world {
	t.Helper()
	d := testdev.Start(t, testdev.Options{})
	return world{T: t, dev: d, api: d.Hosting.ManagedDeployments()}
}

// startController runs a controller until the test ends or stop is called.
func (w world) startController(host string, p provider.Provider) (stop func()) {
	w.Helper()
	config := rest.CopyConfig(w.dev.Config)
	config.Wrap(w.transport)
	c, err := hosting.New(hosting.Config{
		Server: config, Host: host, Providers: map[string]provider.Provider{"local": p}, Clock: w.clock,
		Handle: func(_ context.Context, did string) string { return w.handles[did] },
	})
	if err != nil {
		w.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	if w.log != nil {
		ctx = klog.NewContext(ctx, textlogger.NewLogger(textlogger.NewConfig(textlogger.Output(w.log))))
	}
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	stop = func() {
		cancel()
		if err, ok := <-ended; ok {
			close(ended)
			if err != nil {
				w.Error(err)
			}
		}
	}
	w.Cleanup(stop)
	<-c.Ready()
	return stop
}

// local returns a local provider that stores its guests in dir. The provider is closed
// when the test ends.
func (w world) local(dir string) *supervisor.Provider {
	w.Helper()
	p, err := local.New(supervisor.Config{Dir: dir, Agent: testguest.Program(w), Ports: testport.Range(w), StopGuestsOnExit: true}, tenant)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(func() {
		if err := p.Close(); err != nil {
			w.Error(err)
		}
	})
	return p
}

func (w world) create(d *v1alpha1.ManagedDeployment) {
	w.Helper()
	if _, err := w.api.Create(w.Context(), d, metav1.CreateOptions{}); err != nil {
		w.Fatal(err)
	}
}

func (w world) get(name string) *v1alpha1.ManagedDeployment {
	w.Helper()
	d, err := w.api.Get(w.Context(), name, metav1.GetOptions{})
	if err != nil {
		w.Fatal(err)
	}
	return d
}

// until waits for a deployment to satisfy the predicate, and returns the deployment.
func (w world) until(name, what string, is func(*v1alpha1.ManagedDeployment) bool) *v1alpha1.ManagedDeployment {
	w.Helper()
	var got *v1alpha1.ManagedDeployment
	testwait.Until(w, what, func() error {
		if got = w.get(name); !is(got) {
			return fmt.Errorf("not yet: %+v", got.Status)
		}
		return nil
	})
	return got
}

func (w world) phase(name string, phase v1alpha1.DeploymentPhase) *v1alpha1.ManagedDeployment {
	w.Helper()
	return w.until(name, string(phase), func(d *v1alpha1.ManagedDeployment) bool {
		return d.Status.Phase == phase && d.Status.ObservedGeneration == d.Generation
	})
}

// delete deletes a deployment and waits until it no longer exists.
func (w world) delete(name string) {
	w.Helper()
	if err := w.api.Delete(w.Context(), name, metav1.DeleteOptions{}); err != nil {
		w.Fatal(err)
	}
	w.gone(name)
}

func (w world) gone(name string) {
	w.Helper()
	testwait.Until(w, "the deletion of "+name, func() error {
		d, err := w.api.Get(w.Context(), name, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err):
			return nil
		case err != nil:
			return err
		}
		return fmt.Errorf("it still exists: %+v", d.Status)
	})
}

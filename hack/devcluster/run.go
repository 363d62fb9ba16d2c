package main

import (
	"context"
	"errors"
	"os"
	"slices"

	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"
	"k8s.io/klog/v2/textlogger"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto/devpds"
	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/installation/localserver"
	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
	"socialweb.computer/infra-apiserver/internal/testutil/testplane"
)

// environment is what the steps of a start share.
type environment struct {
	*options
	programs map[string]string
	spawner  *testchild.Spawner
	lock     *installation.Lock
	// fail ends the run with an error.
	fail context.CancelCauseFunc
	// cleanups undo the steps, and run in reverse order.
	cleanups []func() error

	etcd *localserver.Etcd
	pds  *devpds.Server
	// The control plane's first step sets the remaining fields. user is the administrator whose kubeconfig is printed,
	// and operator is the administrator of the server's own workspace. In a cluster, they are the same.
	user, operator *rest.Config
	// server connects directly to infra-apiserver.
	server                       *rest.Config
	serverFlags, controllerFlags []string

	// tenants lists the accounts for which the running controller hosts guests, and stopController stops it.
	tenants        []string
	stopController func()
}

// step is one line of the output. Its function returns a detail for that line.
type step struct {
	name string
	run  func(context.Context) (string, error)
}

func (e *environment) steps() []step {
	controller := step{"infra-controller", e.startController}
	plane := append(cluster{e}.steps(), controller)
	if e.kind == kindKCP {
		// The controller precedes the user's workspace, whose deletion it may have to finish.
		plane = append(kcp{e}.steps(), controller, step{"APIBinding", kcp{e}.bind})
	}
	first := []step{{"etcd", e.startEtcd}, {"PDS", e.startPDS}}
	last := []step{{"AtprotoRepo " + installation.RepoName, e.connectAccount}, {"guests", e.offerGuests}}
	return slices.Concat(first, plane, last)
}

// run starts all components, and stops them when ctx is canceled or one of them exits.
func run(ctx context.Context, o *options) error {
	programs, err := o.findPrograms()
	if err != nil {
		return err
	}
	lock, err := o.claimDataDir()
	if err != nil {
		return err
	}
	running, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	e := &environment{options: o, programs: programs, spawner: testchild.NewSpawner(), lock: lock, fail: fail}
	defer e.spawner.Close()

	err = e.serve(running)
	switch {
	case ctx.Err() != nil:
		err = nil
	case running.Err() != nil:
		err = context.Cause(running)
	}
	for _, cleanup := range slices.Backward(e.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return errors.Join(err, lock.Release())
}

func (e *environment) serve(ctx context.Context) error {
	progress := installation.NewSteps(os.Stdout, clock.RealClock{})
	if err := e.checkPorts(ctx); err != nil {
		return err
	}
	if err := e.prepareFiles(); err != nil {
		return err
	}
	log, err := os.Create(e.newLog("devcluster"))
	if err != nil {
		return err
	}
	klog.SetLogger(textlogger.NewLogger(textlogger.NewConfig(textlogger.Output(log))))
	e.cleanups = append(e.cleanups, log.Close)
	if err := e.startReaper(ctx); err != nil {
		return err
	}

	for _, s := range e.steps() {
		if err := progress.Do(ctx, s.name, s.run); err != nil {
			return err
		}
	}
	kubeconfig := e.file("admin.kubeconfig")
	if err := testplane.WriteKubeconfig(kubeconfig, e.user); err != nil {
		return err
	}
	progress.Done("kubectl --kubeconfig " + kubeconfig + " get infras")
	if e.kind == kindKCP {
		return e.admitTenants(ctx)
	}
	<-ctx.Done()
	return nil
}

func (e *environment) startEtcd(ctx context.Context) (_ string, err error) {
	e.etcd, err = localserver.StartEtcd(ctx, e.file("etcd"))
	e.cleanups = append(e.cleanups, e.etcd.Close)
	return e.etcd.Endpoint(), err
}

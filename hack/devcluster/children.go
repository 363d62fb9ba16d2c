package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
)

// child describes a program that runs until the end.
type child struct {
	name string
	args []string
	// The program is ready when a GET of path succeeds for the client.
	client *rest.Config
	path   string
	// graceful is true if the program must release its leases, for which the next start would wait. The other programs
	// keep nothing outside etcd, and would wait a minute for open watches, so they are killed.
	graceful bool
}

// startChild starts a program, and returns its URL when it is ready. Its exit ends the run.
func (e *environment) startChild(ctx context.Context, c child) (string, error) {
	stop, err := e.launch(ctx, c)
	e.cleanups = append(e.cleanups, func() error {
		stop()
		return nil
	})
	return c.client.Host, err
}

// launch starts a program, and waits until it is ready. Its exit ends the run, unless stop has caused
// it. Call stop even after an error.
func (e *environment) launch(ctx context.Context, c child) (stop func(), err error) {
	log := e.newLog(c.name)
	process, err := e.spawner.Start(c.name, log, e.programs[c.name], c.args)
	if err != nil {
		return func() {}, err
	}
	var stopped atomic.Bool
	go func() {
		<-process.Done()
		if !stopped.Load() {
			e.fail(fmt.Errorf("%s has exited (%w). This is the end of %s:\n%s", c.name, process.ExitError(), log, process.Tail(5)))
		}
	}()
	stop = func() {
		stopped.Store(true)
		if c.graceful {
			process.Signal(syscall.SIGTERM)
			select {
			case <-process.Done():
			case <-time.After(gracePeriod):
			}
		}
		process.Kill()
	}
	client, err := rest.HTTPClientFor(c.client)
	if err != nil {
		return stop, err
	}
	return stop, process.Await(ctx, func(ctx context.Context) error {
		_, err := testhttp.GetOK(ctx, client, c.client.Host+c.path)
		return err
	})
}

// gracePeriod is how long a graceful program has between SIGTERM and SIGKILL.
const gracePeriod = 15 * time.Second

func (e *environment) startServer(ctx context.Context) (string, error) {
	args := []string{
		"serve",
		"--etcd-servers=" + e.etcd.Endpoint(),
		"--bind-address=" + loopback.String(),
		fmt.Sprint("--secure-port=", e.address(serverPort).Port()),
		"--credentials-namespace=" + credentialsNamespace,
		"--plc-url=" + e.pds.URL(),
		"--allow-private-addresses",
		"--profiling=false",
		"--shutdown-delay-duration=0s",
		"--shutdown-watch-termination-grace-period=1s",
	}
	return e.startChild(ctx, child{name: "infra-apiserver", args: slices.Concat(args, e.serverFlags), client: e.server, path: "/readyz", graceful: true})
}

func (e *environment) startController(ctx context.Context) (_ string, err error) {
	e.tenants = []string{e.owner().DID}
	if e.kind == kindKCP {
		if e.tenants, err = e.listTenants(ctx); err != nil {
			return "", err
		}
	}
	e.cleanups = append(e.cleanups, func() error {
		e.stopController()
		return nil
	})
	return "requests and hosts guests", e.launchController(ctx)
}

// launchController starts a controller that runs guests for e.tenants.
func (e *environment) launchController(ctx context.Context) (err error) {
	health := e.address(controllerPort).String()
	args := []string{
		"--kubeconfig=" + e.kubeconfig("infra-controller"),
		"--controllers=deployments,requester,bidder,hosting",
		"--leader-elect=false",
		"--health-address=" + health,
		"--plc-url=" + e.pds.URL(),
		"--allow-private-pds", "--allow-private-guests", "--allow-private-backup-storage",
		"--bidders=" + e.bidder().DID,
		"--backup-dir=" + e.file("backups"),
		"--host-name=dev",
		"--guest-agent=" + e.programs["infra-guest"],
		"--local-guests-dir=" + e.file("guests"),
		"--local-guests-for=" + strings.Join(e.tenants, ","),
	}
	client := &rest.Config{Host: "http://" + health}
	e.stopController, err = e.launch(ctx, child{name: "infra-controller", args: slices.Concat(args, e.controllerFlags), client: client, path: "/readyz", graceful: true})
	return err
}

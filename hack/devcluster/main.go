// Command devcluster runs this project behind a real kube-apiserver or kcp, for `make run-cluster` and `make run-kcp`.
// Run it in the root of a checkout, because it uses bin/ and the production manifests.
//
// etcd and the PDS run in this process. The control plane, infra-apiserver and infra-controller are its children, and
// listen only on loopback. The data directory contains:
//
//	admin.kubeconfig  the administrator of the cluster, or of the workspace that binds the export
//	pds.json          the account, as in the directory of `make run`
//	control-plane     the kind of the control plane that uses the directory
//	port              its port
//	logs/             the log of each program, for this start and the previous one
//	kubeconfigs/      the identities of the programs
//	backups/, etcd/, guests/, kcp/, pds/, pki/
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/pflag"
)

func main() {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // A closed output must not end the program while its guests run.
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	err := dispatch(ctx, os.Args[1:])
	stop()
	if err != nil && !errors.Is(err, pflag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(1)
	}
}

func dispatch(ctx context.Context, args []string) error {
	if len(args) == 3 && args[0] == reaperCommand {
		return reap(args[1], args[2])
	}
	o, err := parseOptions(args)
	if err != nil {
		return err
	}
	return run(ctx, o)
}

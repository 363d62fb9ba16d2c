// Notes is a Kubernetes API server with one kind, Note, whose objects are records in an atproto repository.
// It runs its own PDS and etcd, and starts empty each time. README.md has a walkthrough.
package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"golang.org/x/sync/errgroup"
	genericapiserver "k8s.io/apiserver/pkg/server"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/devpds"
	"socialweb.computer/infra-apiserver/internal/atproto/events"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/installation/localserver"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/storage/repostore"
)

const (
	etcdPrefix = "/notes"
	repoName   = "default"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// run serves until ctx is canceled. It prints one line with the variables that a client needs.
func run(ctx context.Context, out io.Writer) error {
	dir, err := os.MkdirTemp("", "notes-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // the directory is temporary

	// The PDS has the records.
	pds, err := devpds.Open(devpds.Config{Memory: true})
	if err != nil {
		return err
	}
	defer pds.Close() //nolint:errcheck // it keeps nothing on disk
	account := pds.Accounts()[0]
	credentials := atproto.Credentials{Identifier: account.DID, Password: account.Password}
	repo, err := atproto.Login(ctx, pds.URL(), credentials, atproto.LoginOptions{AllowPrivate: true, TrustPDS: true})
	if err != nil {
		return err
	}
	firehose, err := events.NewFirehose(events.FirehoseOptions{Stream: events.Stream{URL: pds.URL(), Dialer: pdsnet.NewDialer(true)}})
	if err != nil {
		return err
	}

	// etcd has what a record lacks, such as labels and resource versions, and a copy of each record for lists and watches.
	etcd, err := localserver.StartEtcd(ctx, filepath.Join(dir, "etcd"))
	if err != nil {
		return err
	}
	defer etcd.Close() //nolint:errcheck // its directory is deleted next

	// The hub keeps the two in agreement.
	hub := repostore.NewHub(repostore.HubConfig{Etcd: etcd.Client(), Prefix: etcdPrefix, Replica: "notes"})
	hub.SetRepo(repostore.MountedRepo{
		Workspace: workspaces.Default, Name: repoName, Repo: repo, Source: firehose, Default: true, Access: repostore.AccessReadWrite,
	})
	hub.SetMountsLoaded()

	listener, err := new(net.ListenConfig).Listen(ctx, "tcp4", "127.0.0.1:0")
	if err != nil {
		return err
	}
	pki, err := localserver.EnsurePKI(filepath.Join(dir, "pki"))
	if err != nil {
		return err
	}
	kubeconfig := filepath.Join(dir, "kubeconfig")
	if err := localserver.WriteKubeconfig(kubeconfig, "https://"+listener.Addr().String(), pki); err != nil {
		return err
	}
	server, err := newServer(listener, pki, etcd, hub)
	if err != nil {
		return err
	}
	server.AddPostStartHookOrDie("ready", func(genericapiserver.PostStartHookContext) error {
		_, err := fmt.Fprintf(out, "export KUBECONFIG=%q PDS=%q DID=%q PASSWORD=%q\n", kubeconfig, pds.URL(), account.DID, account.Password)
		return err
	})

	running, ctx := errgroup.WithContext(ctx)
	running.Go(func() error { return firehose.Run(ctx) })
	running.Go(func() error { return hub.Run(ctx) })
	running.Go(func() error { return server.PrepareRun().RunWithContext(ctx) })
	return running.Wait()
}

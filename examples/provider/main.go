// Command provider is an example of a provider in its own Go module. It runs each guest as a sandboxed
// process on loopback, without resource limits, declared ports or network isolation. Use it only to
// learn the interface.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/pkg/hosting"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

func main() {
	dir := flag.String("dir", "guests", "the directory that contains the guests")
	agent := flag.String("agent", "infra-guest", "the path of the guest agent")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *dir, *agent)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run reconciles the ManagedDeployments whose provider is "example". It connects to the server that
// KUBECONFIG specifies.
func run(ctx context.Context, dir, agent string) error {
	server, configErr := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(clientcmd.NewDefaultClientConfigLoadingRules(), nil).ClientConfig()
	host, hostErr := os.Hostname()
	dir, dirErr := filepath.Abs(dir)
	if err := errors.Join(configErr, hostErr, dirErr); err != nil {
		return err
	}
	example := &sandboxes{dir: dir, agent: agent, step: func(string) {}}
	return hosting.Run(ctx, hosting.Config{Server: server, Host: host, Providers: map[string]provider.Provider{"example": example}})
}

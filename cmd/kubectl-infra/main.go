// Command kubectl-infra is a kubectl plugin that inspects and manages deployments. Put it on the PATH
// and run it as `kubectl infra`.
package main

import (
	"context"
	"os"

	_ "k8s.io/client-go/plugin/pkg/client/auth" // the ways to log in that kubectl has

	"socialweb.computer/infra-apiserver/internal/cmd/kubectlinfra"
)

func main() {
	ctx, stop := kubectlinfra.SignalContext(context.Background())
	streams := kubectlinfra.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr, WithoutKubectl: kubectlinfra.KubectlIsMissing()}
	code := kubectlinfra.Run(ctx, os.Args[1:], streams)
	stop()
	os.Exit(code)
}

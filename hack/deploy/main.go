// Command deploy generates the kustomization and builds the container image.
//
//	deploy manifests DIR     render the kustomization's objects from the Helm chart
//	deploy image …           build the image as an OCI layout; see -help
//	deploy push LAYOUT NAME  push the image to a registry
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"

	"socialweb.computer/infra-apiserver/hack/deploy/chart"
	"socialweb.computer/infra-apiserver/hack/deploy/image"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "deploy:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	switch {
	case len(args) == 2 && args[0] == "manifests":
		return chart.Write(args[1])
	case len(args) > 0 && args[0] == "image":
		return buildImage(ctx, args[1:])
	case len(args) == 3 && args[0] == "push":
		pushed, err := image.Push(ctx, args[1], args[2])
		if err == nil {
			fmt.Println(pushed)
		}
		return err
	}
	return errors.New("usage: deploy manifests DIR, deploy image -help, or deploy push LAYOUT NAME")
}

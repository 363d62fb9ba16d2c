// Command infra-apiserver serves the socialweb.computer API group and stores its objects as records in
// atproto repositories.
package main

import (
	"os"

	genericapiserver "k8s.io/apiserver/pkg/server"
	"k8s.io/component-base/cli"
)

func main() {
	limitHeap()
	os.Exit(cli.Run(newCommand(genericapiserver.SetupSignalContext(), os.Args[0])))
}

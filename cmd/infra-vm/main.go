// Command infra-vm runs one virtual machine. The qemu provider starts one process for each guest.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/provider/qemu/vm"
)

func main() {
	c := vm.Config{Log: os.Stderr}
	flag.StringVar(&c.Dir, "dir", "", "`directory` of the virtual machine, which contains "+vm.File)
	flag.StringVar(&c.Agent, "agent", "infra-guest", "`path` of the guest agent to install in the virtual machine")
	flag.StringVar(&c.Accelerator, "accelerator", vm.KVM, vm.KVM+" or "+vm.Emulation)
	flag.Parse()
	if c.Dir == "" || flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	if err := vm.Run(ctx, c); err != nil {
		fmt.Fprintf(os.Stderr, "infra-vm: %v\n", err)
		os.Exit(1) //nolint:gocritic // nothing is left to be done
	}
}

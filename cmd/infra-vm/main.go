// Command infra-vm runs one virtual machine. The qemu provider starts one process for each guest.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/provider/machine"
	"socialweb.computer/infra-apiserver/internal/provider/qemu/vm"
)

func main() {
	c := vm.Config{Config: machine.Config{Log: os.Stderr}}
	c.AddFlags(flag.CommandLine)
	flag.StringVar(&c.Accelerator, "accelerator", vm.KVM, vm.KVM+" or "+vm.Emulation)
	flag.BoolVar(&c.NestedVirtualization, "nested-virtualization", false, "show the CPU's virtualization extensions to the virtual machine")
	flag.IntVar(&c.User, "user", 0, "user and group `ID` to switch to before QEMU starts; 0 keeps the current user")
	flag.Parse()
	if c.Dir == "" || flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	// The virtual network passes each frame through several goroutines. With a single thread, these
	// handoffs do not have to wake another thread.
	runtime.GOMAXPROCS(1)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	defer stop()
	flush := make(chan os.Signal, 1)
	signal.Notify(flush, vm.FlushSignal)
	c.Flush = flush
	if err := vm.Run(ctx, c); err != nil {
		fmt.Fprintf(os.Stderr, "infra-vm: %v\n", err)
		os.Exit(1) //nolint:gocritic // the deferred call is unnecessary at exit
	}
}

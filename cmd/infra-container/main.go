//go:build linux

// Command infra-container runs one system container. The container provider starts one process for each guest.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/provider/container/system"
	"socialweb.computer/infra-apiserver/internal/provider/machine"
)

// Package system changes the namespaces and the user of single threads, which must not be the main thread.
func init() { runtime.LockOSThread() }

func main() {
	// The virtual network passes each frame through several goroutines. With a single thread, these
	// handoffs do not have to wake another thread.
	runtime.GOMAXPROCS(1)
	if code, isChild := system.RunChild(os.Args[1:]); isChild {
		os.Exit(code)
	}
	c := machine.Config{Log: os.Stderr}
	c.AddFlags(flag.CommandLine)
	check := flag.Bool("check", false, "check whether this host can run containers, instead of running a guest")
	image := flag.String("import", "", "replace this qcow2 `file` with its root file system, instead of running a guest")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	var err error
	switch {
	case *check:
		err = system.Check(ctx, c)
	case *image != "":
		err = system.Import(ctx, c, *image)
	case c.Dir != "" && flag.NArg() == 0:
		err = system.Run(ctx, c)
	default:
		flag.Usage()
		os.Exit(2)
	}
	if stop(); err != nil {
		fmt.Fprintf(os.Stderr, "infra-container: %v\n", err)
		if errors.Is(err, syscall.ENOSPC) {
			os.Exit(int(syscall.ENOSPC))
		}
		os.Exit(1)
	}
}

package command

import (
	"context"
	"flag"
	"fmt"
	"os/signal"
	"path/filepath"
	"syscall"

	"socialweb.computer/infra-apiserver/internal/backup/transfer/wire"
	"socialweb.computer/infra-apiserver/internal/guest/data"
	"socialweb.computer/infra-apiserver/internal/guest/freeze"
	"socialweb.computer/infra-apiserver/internal/guest/sandbox"
)

// serveData serves the requester's backups and restores on standard input and output.
func serveData(s streams, args []string) (int, error) {
	var version bool
	if err := parse(s, "data", args, func(f *flag.FlagSet) {
		f.BoolVar(&version, "version", false, "print the version of the protocol")
	}); err != nil {
		return 0, err
	}
	if version {
		_, err := fmt.Fprintln(s.out, wire.Version)
		return 0, err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := freeze.Recover(ctx); err != nil {
		return 0, err
	}
	return 0, data.Serve(ctx, data.Config{
		Root: "/", State: filepath.Join(sandbox.StateDir, "data"),
		HookTimeout: data.HookTimeout, PauseMemory: data.PauseMemory, MaxEntries: wire.MaxEntries, System: data.ThisGuest(),
	}, s.in, s.out)
}

func watchdog(_ streams, args []string) (int, error) { return 0, freeze.Watchdog(args) }

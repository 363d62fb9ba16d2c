package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"
)

// kind names a control plane, and the target `make run-KIND`.
type kind string

const (
	kindCluster kind = "cluster"
	kindKCP     kind = "kcp"
)

var defaultPorts = map[kind]uint16{kindCluster: 6451, kindKCP: 6452}

// A component's port is that of the control plane followed by one digit, because kcp forwards requests only to a URL
// that begins with its own.
type component uint16

const (
	serverPort component = iota
	pdsPort
	controllerPort
	controllerManagerPort
	componentCount
)

const minPort, maxPort = 1024, 6552

var loopback = netip.MustParseAddr("127.0.0.1")

type options struct {
	kind kind
	// dataDir is an absolute path.
	dataDir       string
	kubernetesDir string
	port          uint16
}

func parseOptions(args []string) (*options, error) {
	if len(args) == 0 || defaultPorts[kind(args[0])] == 0 {
		return nil, errors.New("the first argument must be cluster or kcp")
	}
	o := &options{kind: kind(args[0])}
	flags := pflag.NewFlagSet("make run-"+args[0]+" ARGS=…", pflag.ContinueOnError)
	flags.StringVar(&o.dataDir, "data-dir", ".infra-"+args[0], "Directory for all persistent data.")
	port := flags.Int("port", int(defaultPorts[o.kind]), "Port of the control plane on 127.0.0.1. The other components append a digit to it. The data directory remembers it.")
	if o.kind == kindCluster {
		flags.StringVar(&o.kubernetesDir, "kubernetes-dir", "bin", "Directory with kube-apiserver and kube-controller-manager. make sets it to KUBERNETES_DIR.")
	}
	err := flags.Parse(args[1:])
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: to list the flags, set ARGS=--help", err)
	case flags.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q: to list the flags, set ARGS=--help", flags.Arg(0))
	case *port < minPort || *port > maxPort:
		return nil, fmt.Errorf("--port %d: use %d to %d, because the other components append a digit to it", *port, minPort, maxPort)
	case strings.HasPrefix(o.dataDir, "~"):
		return nil, fmt.Errorf("--data-dir %q: the shell has not expanded the tilde: write the full path", o.dataDir)
	case o.dataDir == "":
		return nil, errors.New(`--data-dir "": specify a directory`)
	}
	o.port = uint16(*port)
	o.dataDir, err = filepath.Abs(o.dataDir)
	if err != nil {
		return nil, err
	}
	err = o.recallPort(flags.Changed("port"))
	return o, err
}

// recallPort keeps the addresses of the previous start, unless the user has chosen others.
func (o *options) recallPort(chosen bool) error {
	var previous uint16
	saved, _ := os.ReadFile(o.file(portFile)) // The first start has none.
	_, _ = fmt.Sscan(string(saved), &previous)
	switch {
	case previous == 0:
	case !chosen:
		o.port = previous
	case o.kind == kindKCP && o.port != previous:
		return fmt.Errorf("--port %d: kcp has stored the port %d in its objects: omit the flag, or delete %s to start over", o.port, previous, o.dataDir)
	}
	return nil
}

func (o *options) planeAddress() netip.AddrPort { return netip.AddrPortFrom(loopback, o.port) }

func (o *options) address(c component) netip.AddrPort {
	return netip.AddrPortFrom(loopback, 10*o.port+uint16(c))
}

// checkPorts reports a conflict before any slow step begins.
func (o *options) checkPorts(ctx context.Context) error {
	addresses := []netip.AddrPort{o.planeAddress()}
	for c := range componentCount {
		addresses = append(addresses, o.address(c))
	}
	for _, address := range addresses {
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp4", address.String())
		if err != nil {
			return fmt.Errorf("%w: stop the program that uses this port, or move all ports with ARGS=--port=NUMBER, which is %d now", err, o.port)
		}
		_ = listener.Close()
	}
	return nil
}

// findPrograms returns the absolute path of each program by its name.
func (o *options) findPrograms() (map[string]string, error) {
	dirs := map[string]string{"infra-apiserver": "bin", "infra-controller": "bin", "infra-guest": "bin"}
	if o.kind == kindCluster {
		dirs["kube-apiserver"], dirs["kube-controller-manager"] = o.kubernetesDir, o.kubernetesDir
	}
	programs := map[string]string{}
	for name, dir := range dirs {
		path, err := filepath.Abs(filepath.Join(dir, name))
		if err == nil {
			programs[name], err = exec.LookPath(path)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: run make run-%s, which provides the programs", err, o.kind)
		}
	}
	var err error
	if o.kind == kindKCP {
		programs["kcp"], err = exec.LookPath("kcp")
	}
	return programs, err
}

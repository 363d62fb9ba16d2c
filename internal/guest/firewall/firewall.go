//go:build linux

// Package firewall keeps the agent's port open in the guest's packet filter. User data that enables
// a firewall usually allows only port 22, and would otherwise lock out the owner and the requester.
//
// Any netfilter chain can drop a packet, even if another chain has accepted it. The package
// therefore inserts an accept rule at the top of each filtering chain, and restores that rule
// whenever the rules change.
package firewall

import (
	"context"
	"errors"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/guest/process"
)

const (
	// settleTime is the minimum pause between two checks of the rules. It lets a program finish a
	// series of changes.
	settleTime = time.Second
	// legacyInterval is how often the rules are polled if the guest uses iptables-legacy, which
	// sends no change notifications.
	legacyInterval = 10 * time.Second
)

// KeepOpen keeps a TCP port open until ctx ends.
func KeepOpen(ctx context.Context, processes *process.Table, port int) {
	log := klog.FromContext(ctx)
	changed := make(chan struct{}, 1)
	changed <- struct{}{}
	if events, err := subscribe(); err != nil {
		log.Error(err, "Failed to watch nftables")
	} else {
		defer events.Close() //nolint:errcheck // only read
		go watch(events, changed)
	}
	legacy := time.NewTicker(legacyInterval)
	defer legacy.Stop()
	rules := &rules{run: processes.Capture, port: strconv.Itoa(port)}
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-legacy.C:
			if tables, _ := os.ReadFile("/proc/net/ip_tables_names"); len(tables) == 0 {
				continue
			}
		}
		if err := rules.open(ctx); err != nil && ctx.Err() == nil {
			log.Error(err, "Failed to open the agent's port in the firewall", "port", port)
		}
		select {
		case <-ctx.Done():
		case <-time.After(settleTime):
		}
	}
}

// subscribe returns a socket that is notified of changes to nftables. This includes the changes
// that iptables-nft makes.
func subscribe() (*os.File, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, err
	}
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)}); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "nftables"), nil
}

// watch notifies the channel whenever the socket reports a change to a chain or a rule. It returns
// when the socket is closed.
func watch(events *os.File, changed chan<- struct{}) {
	buffer := make([]byte, 64<<10)
	for {
		n, err := events.Read(buffer)
		lost := errors.Is(err, unix.ENOBUFS)
		if err != nil && !lost {
			return
		}
		if lost || changesRules(buffer[:n]) {
			select {
			case changed <- struct{}{}:
			default:
			}
		}
	}
}

// changesRules reports whether netlink data describes a change to chains or rules. It ignores
// changes to nftables sets, which can be frequent.
func changesRules(data []byte) bool {
	messages, err := syscall.ParseNetlinkMessage(data)
	for _, m := range messages {
		switch m.Header.Type & 0xff { // the upper byte is the subsystem
		case unix.NFT_MSG_NEWCHAIN, unix.NFT_MSG_NEWRULE, unix.NFT_MSG_DELRULE:
			return true
		}
	}
	return err != nil
}

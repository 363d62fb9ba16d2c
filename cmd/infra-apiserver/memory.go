package main

import (
	"math"
	"syscall"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"k8s.io/klog/v2"
)

// outsideHeap is the memory that the pages of the program and of the embedded store need, in bytes.
const outsideHeap = 224 << 20

// limitHeap makes the garbage collector run more often when memory gets scarce, unless GOMEMLIMIT is set.
// Otherwise, the heap grows to twice its live size, even if the kernel then kills the server.
func limitHeap() {
	if _, err := memlimit.Set(memlimit.WithProvider(memoryForHeap)); err != nil {
		klog.Background().Error(err, "Failed to limit the heap")
	}
}

// memoryForHeap returns the bytes that the machine's memory, the cgroup's limit and the process's limit leave for the heap.
func memoryForHeap() (uint64, error) {
	available := uint64(math.MaxInt64)
	for _, provider := range []memlimit.Provider{memlimit.FromSystem, memlimit.FromCgroup, dataLimit} {
		if limit, err := provider(); err == nil { // An error means that there is no such limit.
			available = min(available, limit)
		}
	}
	return available - min(outsideHeap, available/2), nil
}

func dataLimit() (uint64, error) {
	var limit syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_DATA, &limit)
	return limit.Cur, err
}

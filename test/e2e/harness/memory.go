package harness

import (
	"fmt"
	"testing"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
)

// Memory is the memory use of a server, in bytes.
type Memory struct {
	// Resident is the resident set size. It includes garbage and memory that Go has not returned to
	// the operating system.
	Resident int64
	// Live is the size of the heap and the stacks after a garbage collection.
	Live int64
}

// PlaneMemory is the combined memory use of the replicas, and the memory use of kube-apiserver.
type PlaneMemory struct {
	Replicas, APIServer Memory
	// History is the total capacity of the replicas' watch caches for Infras, in events. Each cache
	// holds the events of the last 75 seconds, and its capacity can be up to twice the number of
	// those events.
	History int64
}

// Minus returns the growth since the earlier measurement o.
func (m PlaneMemory) Minus(o PlaneMemory) PlaneMemory {
	minus := func(a, b Memory) Memory { return Memory{a.Resident - b.Resident, a.Live - b.Live} }
	return PlaneMemory{minus(m.Replicas, o.Replicas), minus(m.APIServer, o.APIServer), m.History - o.History}
}

// String formats the measurement as a table cell.
func (m PlaneMemory) String() string {
	return fmt.Sprintf("replicas %s, kube-apiserver %s, history %+d", m.Replicas, m.APIServer, m.History)
}

// String formats the values as signed differences in MiB.
func (m Memory) String() string {
	return fmt.Sprintf("%+.1f MiB live, %+.1f MiB resident", float64(m.Live)/(1<<20), float64(m.Resident)/(1<<20))
}

// Memory forces a garbage collection in each server and measures its memory use.
func (p *Plane) Memory(t testing.TB) (m PlaneMemory) {
	t.Helper()
	for _, r := range p.Replicas {
		of, text := p.memory(t, r.Direct(p.Config()), r.Process())
		m.Replicas.Resident += of.Resident
		m.Replicas.Live += of.Live
		m.History += int64(Metric(text, "watch_cache_capacity", `resource="infras"`))
	}
	m.APIServer, _ = p.memory(t, p.Config(), p.APIServer)
	return m
}

// memory returns one server's memory use and the text of its metrics.
func (p *Plane) memory(t testing.TB, c *rest.Config, process *testchild.Process) (m Memory, text string) {
	t.Helper()
	if _, err := get(t.Context(), c, "/debug/pprof/heap?gc=1"); err != nil {
		t.Fatal(err)
	}
	text, err := get(t.Context(), c, "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	live := Metric(text, "go_memstats_heap_alloc_bytes") + Metric(text, "go_memstats_stack_inuse_bytes")
	return Memory{Resident: process.RSS(t), Live: int64(live)}, text
}

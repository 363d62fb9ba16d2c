package main

import (
	"os"
	"path/filepath"
	"testing"

	"socialweb.computer/infra-apiserver/pkg/provider"
	"socialweb.computer/infra-apiserver/pkg/provider/providertest"
)

// program returns the path of a program that `make build` writes to the repository's bin directory.
func program(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs("../../bin/" + name)
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		t.Fatalf("run make build first: %v", err)
	}
	return path
}

func TestConformance(t *testing.T) {
	agent := program(t, "infra-guest")
	providertest.Run(t, func(t *testing.T) providertest.Harness {
		s := &sandboxes{dir: t.TempDir(), agent: agent, step: func(string) {}}
		all := func() (guests []guest) {
			seeds, _ := filepath.Glob(filepath.Join(s.dir, "*", "*", "*", "seed"))
			for _, seed := range seeds {
				guests = append(guests, guest{s, filepath.Dir(seed)})
			}
			return guests
		}
		must := func(err error) {
			if err != nil {
				t.Error(err)
			}
		}
		t.Cleanup(func() {
			for _, g := range all() {
				must(g.remove())
			}
		})
		return providertest.Harness{
			Provider: func() provider.Provider { return s },
			Stop:     func(r provider.Ref, name string) { must(s.guest(r, name).stop()) },
			Inventory: func() (processes, disks []string) {
				for _, g := range all() {
					if g.running() {
						processes = append(processes, g.home+" "+g.read("pid"))
					}
					disks = append(disks, g.home)
				}
				return processes, disks
			},
			Interrupt: func(steps int, call func(provider.Provider) error) bool {
				step, run := providertest.CrashAfter(steps)
				crashed, err := run(func() error { return call(&sandboxes{dir: s.dir, agent: agent, step: step}) })
				must(err)
				return crashed
			},
		}
	})
}

//go:build e2e

package memory

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testinfra"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/test/bench/measure"
)

var reportPath = flag.String("report", "", "Markdown page whose rows are updated with the results")

const (
	many = 10_000
	// settling is how long a server runs before it counts as idle.
	settling = 10 * time.Second
)

func BenchmarkMemory(b *testing.B) {
	section := &measure.Section{Title: measure.Memory, Intro: "Measured on " + measure.Machine() + ", with the embedded etcd and PDS."}
	for _, m := range []struct {
		name, what string
		budget     uint64
		bytes      func(*testing.B) uint64
	}{
		{"Staged", "Peak with 10,000 staged Infras", 512 << 20, peakWithStagedInfras},
		{"Restart", "Standalone after 10,000 writes and a restart", 75e6, afterWritesAndRestart},
		{"Followed", "Peak for the costliest followed record", 64 << 20, peakForCostliestRecord},
	} {
		b.Run(m.name, func(b *testing.B) {
			used, mib := m.bytes(b), func(n uint64) string { return fmt.Sprintf("%.0f MiB", float64(n)/(1<<20)) }
			row := measure.Row{What: m.what, Ours: mib(used), Theirs: "the budget: " + mib(m.budget), Ratio: float64(used) / float64(m.budget), Goal: "≤ 1"}
			row.Log(b)
			section.Rows = append(section.Rows, row)
		})
	}
	if *reportPath != "" && !b.Failed() {
		require.NoError(b, measure.Write(*reportPath, section))
	}
}

// inParallel calls a function for each number below many, as eight clients would.
func inParallel(b *testing.B, call func(i int) error) {
	b.Helper()
	var clients errgroup.Group
	clients.SetLimit(8)
	for i := range many {
		clients.Go(func() error { return call(i) })
	}
	require.NoError(b, clients.Wait())
}

func peakWithStagedInfras(b *testing.B) uint64 {
	b.Helper()
	s := &server{TB: b, home: b.TempDir()}
	s.args = []string{"dev", "--data-dir", filepath.Join(s.home, "data"), "--secure-port", "0", "--pds-port", "0"}
	s.start()
	inParallel(b, func(i int) error {
		_, err := s.api.Infras().Create(b.Context(), testinfra.New(fmt.Sprint("web", i), "staged"), metav1.CreateOptions{})
		return err
	})
	for published := 0; published < many; {
		time.Sleep(settling)
		all, err := s.api.Infras().List(b.Context(), metav1.ListOptions{})
		require.NoError(b, err)
		published = 0
		for i := range all.Items {
			if status := &all.Items[i].Status; status.Phase == v1alpha1.PhaseStaged && status.Record.Direction == v1alpha1.DirectionInSync {
				published++
			}
		}
	}
	used := s.memory()
	b.Logf("At the end, %d MiB are anonymous and %d MiB belong to files", used.RssAnon>>20, used.RssFile>>20)
	return used.VmHWM
}

func afterWritesAndRestart(b *testing.B) uint64 {
	b.Helper()
	s, _ := newStandalone(b, 0)
	for i := range many {
		_, err := s.api.Infras().Patch(b.Context(), "web", types.MergePatchType, fmt.Appendf(nil, `{"metadata":{"labels":{"n":"%d"}}}`, i), metav1.PatchOptions{})
		require.NoError(b, err)
	}
	s.restart()
	s.awaitGuest()
	time.Sleep(settling)
	return s.memory().RssAnon
}

func peakForCostliestRecord(b *testing.B) (worst uint64) {
	b.Helper()
	s, other := newStandalone(b, 0)
	s.follow(other)
	for i, r := range costlyRecords() {
		s.restart()
		time.Sleep(settling)
		const resetPeak = "5"
		require.NoError(b, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", s.process.Process.Pid), []byte(resetPeak), 0))
		idle, name := s.memory().VmRSS, fmt.Sprint("r", i)
		other.Put(b, lexicons.Infra, name, r.value(0))
		testwait.Until(b, r.shape, func() error {
			infra, err := s.api.Infras().Get(b.Context(), name, metav1.GetOptions{})
			if err == nil {
				require.Equal(b, !r.valid, meta.IsStatusConditionFalse(infra.Status.Conditions, v1alpha1.ConditionRecordValid), "%s: %v", r.shape, infra.Status.Conditions)
			}
			return err
		})
		time.Sleep(time.Second) // The controllers see the object.
		peak := s.memory().VmHWM - idle
		b.Logf("%s: %d MiB", r.shape, peak>>20)
		worst = max(worst, peak)
		other.Delete(b, lexicons.Infra, name)
	}
	return worst
}

//go:build e2e

package controlplane

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"testing"

	"socialweb.computer/infra-apiserver/test/bench/measure"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

var (
	reportPath = flag.String("report", "", "Markdown page whose rows are updated with the results of a complete run")
	objects    = flag.Int("objects", 10000, "number of objects on each side; lists of a tenth as many are also measured")
	watchers   = flag.Int("watchers", 1000, "number of watchers on each side")
	events     = flag.Int("events", 50, "number of events that each watcher receives")
	times      = flag.Int("times", 200, "number of samples of each single request")
)

var plane *harness.Plane

func TestMain(m *testing.M) {
	flag.Parse()
	if flag.Lookup("test.list").Value.String() != "" {
		os.Exit(m.Run())
	}
	machine = measure.Machine()
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// run returns the tests' exit code. It returns an error if the setup, the report or the cleanup
// fails.
func run(m *testing.M) (code int, err error) {
	// Start only one replica, so that all of this server's memory is in one process. Enable
	// profiling, because the benchmark uses pprof to trigger a garbage collection before it
	// measures memory.
	plane, err = harness.Start(context.Background(), harness.Options{
		Replicas: 1, NoControllerManager: true, APIServerFlags: []string{"--profiling=true"},
	})
	if err != nil {
		return 1, err
	}
	defer func() {
		err = errors.Join(err, plane.Stop())
		if code == 0 && err == nil {
			err = os.RemoveAll(plane.Dir())
		} else {
			fmt.Fprintf(os.Stderr, "logs of the control plane: %s/*.log\n", plane.Dir())
		}
	}()
	if code = m.Run(); code != 0 || *reportPath == "" || len(rows) == 0 {
		return code, nil
	}
	return code, measure.Report(*reportPath, machine, section())
}

// machine describes the machine that runs the benchmarks.
var machine string

// rows contains the results, in the order of their measurement.
var rows []measure.Row

func add(b *testing.B, r measure.Row) {
	b.Helper()
	rows = append(rows, r)
	r.Log(b)
}

func section() *measure.Section {
	return &measure.Section{
		Title: measure.AgainstCRD,
		Intro: fmt.Sprintf("Measured on %s:\n"+
			"one replica, accessed through the aggregator and compared with a CRD of the same schema on the same kube-apiserver and etcd,\nwhich holds copies of the same objects (%s each in a list).", machine, kib(float64(objectSize))),
		Rows: rows,
	}
}

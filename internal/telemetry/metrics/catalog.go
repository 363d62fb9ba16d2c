package metrics

import (
	"slices"
	"strings"
	"sync"

	"k8s.io/component-base/metrics"
	"k8s.io/component-base/metrics/legacyregistry"
)

// namespace is the prefix of every metric name.
const namespace = "infra_apiserver"

// Entry describes a metric for docs/reference/metrics.md.
type Entry struct {
	// Name is the metric's full name.
	Name string
	// Type is counter, gauge or histogram.
	Type string
	// Labels contains the label names in alphabetical order.
	Labels []string
	// Help is one sentence.
	Help string
}

var (
	entries  []Entry
	counted  []metrics.Registerable
	register sync.Once
)

// Register adds the metrics to the process's registry. Until it is called, recording a metric has
// no effect.
func Register() {
	register.Do(func() {
		for _, m := range counted {
			legacyregistry.MustRegister(m)
		}
		legacyregistry.CustomMustRegister(newCollector())
		initCounters()
	})
}

// Catalog lists all metrics by name.
func Catalog() []Entry {
	out := slices.Clone(entries)
	slices.SortFunc(out, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// add appends a metric to the catalog and returns the metric's full name.
func add(kind, name, help string, labels []string) string {
	e := Entry{Name: namespace + "_" + name, Type: kind, Labels: slices.Sorted(slices.Values(labels)), Help: help}
	entries = append(entries, e)
	return e.Name
}

func counter(name, help string, labels ...string) *metrics.CounterVec {
	v := metrics.NewCounterVec(&metrics.CounterOpts{
		Name: add("counter", name, help, labels), Help: help, StabilityLevel: metrics.ALPHA,
	}, labels)
	counted = append(counted, v)
	return v
}

func histogram(name, help string, buckets []float64, labels ...string) *metrics.HistogramVec {
	v := metrics.NewHistogramVec(&metrics.HistogramOpts{
		Name: add("histogram", name, help, labels), Help: help, Buckets: buckets, StabilityLevel: metrics.ALPHA,
	}, labels)
	counted = append(counted, v)
	return v
}

// gauge describes a metric whose value is collected at each scrape.
func gauge(name, help string, labels ...string) *metrics.Desc {
	return metrics.NewDesc(add("gauge", name, help, labels), help, labels, nil, metrics.ALPHA, "")
}

package kubernetes

import (
	"maps"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubevirt "kubevirt.io/api/core/v1"
)

func TestParseToleration(t *testing.T) {
	for text, want := range map[string]corev1.Toleration{
		"guests":                       {Key: "guests", Operator: "Exists"},
		"example.com/guests:NoExecute": {Key: "example.com/guests", Operator: "Exists", Effect: "NoExecute"},
		"pool=guests:NoSchedule":       {Key: "pool", Operator: "Equal", Value: "guests", Effect: "NoSchedule"},
		":NoSchedule":                  {}, "a b": {}, "a=b=c": {}, "a:noschedule": {},
	} {
		if got, err := ParseToleration(text); (err != nil) != (want.Key == "") || err == nil && got != want {
			t.Errorf("ParseToleration(%q) = %+v, %v, want %+v (empty means an error)", text, got, err, want)
		}
	}
}

func TestEveryKindOfGuestIsPlacedAsConfigured(t *testing.T) {
	nodes, tolerations := map[string]string{"pool": "guests"}, []corev1.Toleration{{Key: "guests", Operator: "Exists"}}
	p, err := newProvider(t, func(c *Config) {
		c.StorageClass, c.NodeSelector, c.Tolerations = "fast", maps.Clone(nodes), tolerations
	})
	if err != nil {
		t.Fatal(err)
	}
	meta, s := metav1.ObjectMeta{Name: "web", Annotations: map[string]string{}}, &start{guest: planned}
	maker, pod, machine := p.diskMaker(meta, s).Spec, p.pod(meta, s).Spec, p.machine(meta, s).Spec
	if !maps.Equal(pod.NodeSelector, nodes) || !maps.Equal(machine.NodeSelector, nodes) ||
		!maps.Equal(maker.NodeSelector, map[string]string{"pool": "guests", kubevirt.NodeSchedulable: "true"}) {
		t.Errorf("node selectors = %v, %v, %v, want each to include %v", pod.NodeSelector, machine.NodeSelector, maker.NodeSelector, nodes)
	}
	for _, got := range [][]corev1.Toleration{maker.Tolerations, pod.Tolerations, machine.Tolerations} {
		if !slices.Equal(got, tolerations) {
			t.Errorf("tolerations = %v, want %v", got, tolerations)
		}
	}
	if class := p.claim(meta, planned).Spec.StorageClassName; class == nil || *class != "fast" {
		t.Errorf("storage class = %v, want fast", class)
	}
	if p.config.StorageClass = ""; p.claim(meta, planned).Spec.StorageClassName != nil {
		t.Error("the claim has a storage class although none is configured, want nil for the cluster's default")
	}
}

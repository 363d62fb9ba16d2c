package bidder

import (
	"cmp"

	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/atproto/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

const providerKubernetes = "kubernetes"

// effectiveSize returns the resources that a provider gives a guest of the requested size.
// Missing values default to 1 core, 1Gi of memory and 10Gi of storage. CPU is rounded up to whole
// cores, except for the provider kubernetes, which enforces fractions of a core.
func effectiveSize(providerName string, requested v1alpha1.GuestSize) v1alpha1.GuestSize {
	size := v1alpha1.GuestSize{
		CPU:     cmp.Or(requested.CPU, resource.NewQuantity(1, resource.DecimalSI)),
		Memory:  cmp.Or(requested.Memory, resource.NewQuantity(1<<30, resource.BinarySI)),
		Storage: cmp.Or(requested.Storage, resource.NewQuantity(10<<30, resource.BinarySI)),
	}
	if providerName != providerKubernetes {
		size.CPU = resource.NewQuantity(size.CPU.Value(), resource.DecimalSI)
	}
	return size
}

// requestedSize converts the size of an rfp, which may be nil.
func requestedSize(s *socialweb.MarketRfp_Size) (size v1alpha1.GuestSize) {
	if s == nil {
		return size
	}
	if s.CpuMillis != nil {
		size.CPU = resource.NewMilliQuantity(*s.CpuMillis, resource.DecimalSI)
	}
	if s.MemoryBytes != nil {
		size.Memory = resource.NewQuantity(*s.MemoryBytes, resource.BinarySI)
	}
	if s.StorageBytes != nil {
		size.Storage = resource.NewQuantity(*s.StorageBytes, resource.BinarySI)
	}
	return size
}

// setSize gives a workload the effective size of an rfp, so that quotas count that size.
func setSize(w *v1alpha1.Workload, providerName string, s *socialweb.MarketRfp_Size) {
	requested := requestedSize(s)
	size := effectiveSize(providerName, requested)
	w.CPU, w.Memory, w.Storage = size.CPU, size.Memory, size.Storage
	if providerName == providerKubernetes {
		// Without cpu a pod may use one core but reserves only a tenth of it on its node.
		w.CPU = requested.CPU
	}
}

// exceedsCapacity reports whether an offer's guests and one more of the given size need more cpu,
// memory or storage than the offer's capacity, which must not be nil.
func exceedsCapacity(o *v1alpha1.ComputeOffer, size *socialweb.MarketRfp_Size, guests []*v1alpha1.ManagedDeployment) bool {
	var cpu, memory, storage resource.Quantity
	add := func(s v1alpha1.GuestSize) {
		cpu.Add(*s.CPU)
		memory.Add(*s.Memory)
		storage.Add(*s.Storage)
	}
	add(effectiveSize(o.Spec.Provider, requestedSize(size)))
	for _, g := range guests {
		for i := range g.Spec.Workloads {
			w := &g.Spec.Workloads[i]
			add(effectiveSize(g.Spec.Provider, v1alpha1.GuestSize{CPU: w.CPU, Memory: w.Memory, Storage: w.Storage}))
		}
	}
	exceeds := func(used, limit *resource.Quantity) bool { return limit != nil && used.Cmp(*limit) > 0 }
	c := o.Spec.Capacity
	return exceeds(&cpu, c.CPU) || exceeds(&memory, c.Memory) || exceeds(&storage, c.Storage)
}

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// quotaTimeout is how long a provider call waits for a ResourceQuota to release the storage of deleted claims.
const quotaTimeout = 15 * time.Second

// classInfix separates the storage class from the resource in the name of a ResourceQuota limit.
const classInfix = ".storageclass.storage.k8s.io/"

// createClaim creates a PersistentVolumeClaim. If a ResourceQuota refuses the claim, createClaim
// evicts kept disks to make room. It evicts nothing if the claim would still not fit.
func (o *operation) createClaim(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	timeout := time.After(quotaTimeout)
	for pause := firstPause; ; pause = min(2*pause, lastPause) {
		_, refusal := o.cluster.CoreV1().PersistentVolumeClaims(claim.Namespace).Create(ctx, claim, metav1.CreateOptions{})
		if !apierrors.IsForbidden(refusal) || !strings.Contains(refusal.Error(), "exceeded quota") {
			return refusal
		}
		if fits, err := o.evictForClaim(ctx, claim, refusal.Error()); !fits {
			return errors.Join(refusal, err)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-timeout:
			return refusal
		case <-time.After(pause):
		}
	}
}

// evictForClaim evicts kept disks to make room for a new claim, and reports whether the claim now
// fits in the quotas. It computes the usage from the existing claims, because a quota's status
// still counts claims that were just deleted.
func (o *operation) evictForClaim(ctx context.Context, claim *corev1.PersistentVolumeClaim, refusal string) (bool, error) {
	kept, err := o.Kept(ctx)
	if err != nil {
		return false, err
	}
	core := o.cluster.CoreV1()
	quotas, err := core.ResourceQuotas(claim.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return false, fmt.Errorf("quotas: %w", err)
	}
	existing, err := core.PersistentVolumeClaims(claim.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return false, fmt.Errorf("claims: %w", err)
	}
	victims, fits := chooseVictims(claimLimits(quotas.Items, claim, refusal), claim, existing.Items, kept)
	for i := range victims {
		disk := &victims[i]
		if err := o.checkCurrent(ctx); err != nil {
			return false, err
		}
		if err := o.DeleteKept(ctx, disk); err != nil {
			return false, err
		}
		klog.FromContext(ctx).Info("Deleted a kept disk early because the namespace's quota refused a new disk",
			"workspace", disk.Workspace, "disk", disk.ID, "tenant", disk.Tenant, "bytes", disk.Bytes, "keptUntil", disk.KeptUntil)
	}
	return fits, nil
}

// claimLimit is one limit of a ResourceQuota on claims.
type claimLimit struct {
	// The class field is the storage class that the limit applies to. It is empty if the limit
	// applies to all classes.
	class string
	// bytes is true for a limit on storage, and false for a limit on the number of claims.
	bytes bool
	hard  int64
}

// amount returns how much of the limit a claim would use. It does not check the claim's storage
// class.
func (l claimLimit) amount(claim *corev1.PersistentVolumeClaim) int64 {
	if l.bytes {
		return claim.Spec.Resources.Requests.Storage().Value()
	}
	return 1
}

// usage returns how much of the limit an existing claim uses. A claim that is being deleted uses nothing.
func (l claimLimit) usage(claim *corev1.PersistentVolumeClaim) int64 {
	if claim.DeletionTimestamp != nil || l.class != "" && l.class != ptr.Deref(claim.Spec.StorageClassName, "") {
		return 0
	}
	return l.amount(claim)
}

// claimLimits returns the limits that apply to a new claim. The argument refusal is the cluster's
// error message for the rejected claim. If the claim uses the cluster's default storage class, only
// that message reveals the name of the class.
func claimLimits(quotas []corev1.ResourceQuota, claim *corev1.PersistentVolumeClaim, refusal string) []claimLimit {
	var limits []claimLimit
	for i := range quotas {
		spec := &quotas[i].Spec
		if len(spec.Scopes) > 0 || spec.ScopeSelector != nil {
			continue
		}
		for name, hard := range spec.Hard {
			class, resource, ofClass := strings.Cut(string(name), classInfix)
			if !ofClass {
				class, resource = "", string(name)
			}
			named := strings.Contains(refusal, " "+class+classInfix) || strings.Contains(refusal, ","+class+classInfix)
			if ofClass && !named && class != ptr.Deref(claim.Spec.StorageClassName, "") {
				continue
			}
			if slices.Contains([]string{"requests.storage", "persistentvolumeclaims", "count/persistentvolumeclaims"}, resource) {
				limits = append(limits, claimLimit{class: class, bytes: resource == "requests.storage", hard: hard.Value()})
			}
		}
	}
	return limits
}

// chooseVictims selects the kept disks that must be evicted to make room for a new claim. If
// evictions cannot make enough room, it returns no disks and false.
func chooseVictims(limits []claimLimit, claim *corev1.PersistentVolumeClaim, existing []corev1.PersistentVolumeClaim, kept []provider.KeptDisk) ([]provider.KeptDisk, bool) {
	byKey, excess := map[string]*corev1.PersistentVolumeClaim{}, make([]int64, len(limits))
	for i, l := range limits {
		excess[i] = l.amount(claim) - l.hard
		for j := range existing {
			byKey[existing[j].Labels[labelKept]] = &existing[j]
			excess[i] += l.usage(&existing[j])
		}
	}
	helps := func(c *corev1.PersistentVolumeClaim) bool {
		for i, l := range limits {
			if c != nil && excess[i] > 0 && l.usage(c) > 0 {
				return true
			}
		}
		return false
	}
	inUse := bytesInUse(append(slices.Clone(existing), *claim))
	var victims []provider.KeptDisk
	for slices.ContainsFunc(excess, func(e int64) bool { return e > 0 }) {
		kept = slices.DeleteFunc(kept, func(d provider.KeptDisk) bool { return !helps(byKey[keptKey(d.Workspace, d.ID)]) })
		next := provider.NextToEvictByUsage(kept, inUse)
		if next < 0 {
			return nil, false
		}
		for i, l := range limits {
			excess[i] -= l.usage(byKey[keptKey(kept[next].Workspace, kept[next].ID)])
		}
		victims = append(victims, kept[next])
		kept = slices.Delete(kept, next, next+1)
	}
	return victims, len(limits) > 0
}

// bytesInUse returns the storage that the claims of each deployment request, without kept disks.
func bytesInUse(all []corev1.PersistentVolumeClaim) map[provider.Ref]int64 {
	inUse := map[provider.Ref]int64{}
	for i := range all {
		if r := refOf(&all[i]); r != nil && all[i].Labels[labelKept] == "" {
			inUse[*r] += claimLimit{bytes: true}.usage(&all[i])
		}
	}
	return inUse
}

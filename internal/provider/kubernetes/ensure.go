package kubernetes

import (
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// defaultStorage is the disk size of a guest that does not request storage.
var defaultStorage = resource.MustParse("10Gi")

// ensure creates the missing objects of a guest. It also starts the guest, unless the guest has
// powered itself off. The Service is created after the disk, so a Service without a disk means that
// the disk was lost. A lost disk is not recreated.
func (o *operation) ensure(ctx context.Context, s *observedObjects, name string) error {
	start, service := o.starts[name], s.services[name]
	if (service != nil || o.ledger.KeptDisk != "") && lost(s.claims[name]) {
		return nil
	}
	machine := isMachineImage(o.imageOf(start.guest))
	if claim := s.claims[name]; claim != nil {
		machine = isMachine(claim) // An existing disk determines the kind of guest.
	}
	if machine && s.machines == nil {
		return provider.Refuse(provider.CodeImageUnknown, errors.New("the image is for virtual machines, but KubeVirt is not "+
			"installed in the cluster"))
	}
	meta, err := o.guestMeta(name, machine)
	if err != nil {
		return err
	}
	if err := o.ensureSecret(ctx, s.secrets[name], meta, start, machine && s.runOf(name) == nil); err != nil {
		return err
	}
	core := o.cluster.CoreV1()
	if s.claims[name] == nil {
		if err := o.createClaim(ctx, o.claim(meta, start.guest)); err != nil {
			return err
		}
	}
	want := o.service(meta, start.guest)
	if service == nil {
		_, err = core.Services(meta.Namespace).Create(ctx, want, metav1.CreateOptions{})
	} else if keepNodePorts(want, service); !equality.Semantic.DeepEqual(want.Spec.Ports, service.Spec.Ports) {
		changed := service.DeepCopy()
		changed.Spec.Ports = want.Spec.Ports
		_, err = core.Services(meta.Namespace).Update(ctx, changed, metav1.UpdateOptions{})
	}
	if err != nil || s.runOf(name) != nil || o.ledger.Plan.Power.Off() {
		return err
	}
	if machine && s.pods[name] != nil {
		return o.createMachine(ctx, o.machine(meta, start))
	}
	pod := o.pod
	if machine {
		pod = o.diskMaker
	}
	_, err = core.Pods(meta.Namespace).Create(ctx, pod(meta, start), metav1.CreateOptions{})
	return err
}

// guestMeta returns the metadata that all objects of a guest share.
func (o *operation) guestMeta(name string, machine bool) (metav1.ObjectMeta, error) {
	meta, err := o.meta(o.ledger.Ref, name)
	meta.Labels[labelGuest] = o.starts[name].guest.Name
	meta.Labels[labelTenant] = tenantID(o.ledger.Ref)
	if machine {
		meta.Labels[labelMachine] = ""
	}
	meta.OwnerReferences = []metav1.OwnerReference{o.ledger.Roots[len(o.ledger.Roots)-1].owner()}
	return meta, err
}

// lost reports whether a guest's claim is missing or has lost its volume.
func lost(disk *corev1.PersistentVolumeClaim) bool {
	return disk == nil || disk.Status.Phase == corev1.ClaimLost
}

func diskSize(g *provider.PlannedGuest) resource.Quantity {
	if g.Storage > 0 {
		return *resource.NewQuantity(g.Storage, resource.BinarySI)
	}
	return defaultStorage
}

func (p *Provider) claim(meta metav1.ObjectMeta, g *provider.PlannedGuest) *corev1.PersistentVolumeClaim {
	return &corev1.PersistentVolumeClaim{ObjectMeta: meta, Spec: corev1.PersistentVolumeClaimSpec{
		StorageClassName: p.storageClass(),
		AccessModes:      []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
		Resources:        corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: diskSize(g)}},
	}}
}

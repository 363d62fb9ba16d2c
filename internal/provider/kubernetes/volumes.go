package kubernetes

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// These are the names and mount paths of a guest's volumes.
const (
	agentVolume = "agent"
	agentDir    = "/run/infra-guest/agent"
	diskVolume  = "disk"
	diskDir     = "/run/infra-guest/disk" // only while the image is copied to the disk
	seedVolume  = "seed"
	seedDir     = "/run/infra-guest/seed"
	secretsDir  = "/run/secrets/kubernetes"
)

// systemDirs lists the directories that `infra-guest fill` copies to the disk. Each is mounted from
// the disk at its usual path, so that installed packages and other changes persist.
var systemDirs = []string{"bin", "etc", "home", "lib", "lib64", "opt", "root", "sbin", "srv", "usr", "var"}

// agentMount makes the agent available in a guest's containers.
var agentMount = corev1.VolumeMount{Name: agentVolume, MountPath: agentDir, ReadOnly: true}

// volumes returns the volumes for a guest's seed and Secrets. The second result contains the mounts
// for all of the guest's volumes. The argument name is the name of the guest's objects.
func volumes(name string, g *provider.PlannedGuest) ([]corev1.Volume, []corev1.VolumeMount) {
	more := []corev1.Volume{{Name: seedVolume, VolumeSource: secret(name)}}
	mounts := []corev1.VolumeMount{agentMount, {Name: seedVolume, MountPath: seedDir, ReadOnly: true}}
	for _, dir := range systemDirs {
		mounts = append(mounts, corev1.VolumeMount{Name: diskVolume, MountPath: "/" + dir, SubPath: dir})
	}
	for i, name := range secretsOf(g) {
		more = append(more, corev1.Volume{Name: secretVolume(i), VolumeSource: secret(name)})
		mounts = append(mounts, corev1.VolumeMount{Name: secretVolume(i), MountPath: secretsDir + "/" + name, ReadOnly: true})
	}
	return more, mounts
}

// secretsOf returns the names of the Secrets that a guest mounts, without duplicates.
func secretsOf(g *provider.PlannedGuest) []string {
	var names []string
	for _, s := range g.Secrets {
		if !slices.Contains(names, s.Name) {
			names = append(names, s.Name)
		}
	}
	return names
}

func secretVolume(i int) string { return fmt.Sprint("secret-", i) }

// secret returns a volume that contains a Secret as files that only root can read.
func secret(name string) corev1.VolumeSource {
	return corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: name, DefaultMode: ptr.To[int32](0o400)}}
}

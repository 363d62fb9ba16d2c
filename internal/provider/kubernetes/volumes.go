package kubernetes

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Volumes of a guest, and where they are.
const (
	agentVolume = "agent"
	agentDir    = "/run/infra-guest/agent"
	diskVolume  = "disk"
	diskDir     = "/run/infra-guest/disk" // while it is filled
	seedVolume  = "seed"
	seedDir     = "/run/infra-guest/seed"
	secretsDir  = "/run/secrets/kubernetes"
)

// systemDirs are what `infra-guest fill` copies to the disk. Each is mounted at its place, so
// that all that is installed and changed there lasts.
var systemDirs = []string{"bin", "etc", "home", "lib", "lib64", "opt", "root", "sbin", "srv", "usr", "var"}

// agentMount is where the containers of a guest find its agent.
var agentMount = corev1.VolumeMount{Name: agentVolume, MountPath: agentDir, ReadOnly: true}

// volumes of a guest beside agent and disk, whose objects have a name; and the places of all.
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

// secretsOf a guest are the names of those that it gets, each once.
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

// secret as files that root alone reads.
func secret(name string) corev1.VolumeSource {
	return corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: name, DefaultMode: ptr.To[int32](0o400)}}
}

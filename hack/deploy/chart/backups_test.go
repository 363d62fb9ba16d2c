package chart

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// backupObjects renders the chart. It returns the controller's Deployment, and the claim for the
// backups or nil.
func backupObjects(t *testing.T, values Values) (d *appsv1.Deployment, claim *corev1.PersistentVolumeClaim) {
	t.Helper()
	for id, tree := range helm(t, values) {
		b, err := yaml.Marshal(tree)
		if err != nil {
			t.Fatal(err)
		}
		switch id {
		case "apps/v1 Deployment " + Namespace + "/" + controller:
			err = yaml.UnmarshalStrict(b, &d)
		case "v1 PersistentVolumeClaim " + Namespace + "/infra-backups":
			err = yaml.UnmarshalStrict(b, &claim)
		}
		if err != nil {
			t.Fatalf("%s: %v", id, err)
		}
	}
	return d, claim
}

// The values are the defaults, or those of a release that had no backups. The controller must
// require no volume, and must have no directory in which it could lose backups.
func TestBackupVolumeIsOptional(t *testing.T) {
	for _, values := range []Values{nil, {"backups": nil}} {
		d, claim := backupObjects(t, values)
		pod := d.Spec.Template.Spec
		if claim != nil || len(pod.Volumes) > 0 || flagOf(pod.Containers[0], "backup-dir") != "" || *d.Spec.Replicas != 2 {
			t.Errorf("%v: claim = %v, spec = %+v, want two replicas without a volume or --backup-dir", values, claim, d.Spec)
		}
	}
}

// The values enable backups and add another volume. The backup directory must be on the claim, and
// Helm must keep that claim.
func TestBackupsAreOnAClaimThatIsKept(t *testing.T) {
	values := withBackups()
	set(values, "controller.extraVolumes", []any{Values{"name": "other", "emptyDir": Values{}}})
	set(values, "controller.extraVolumeMounts", []any{Values{"name": "other", "mountPath": "/other"}})
	d, claim := backupObjects(t, values)
	if claim == nil || claim.Annotations["helm.sh/resource-policy"] != "keep" {
		t.Fatalf("claim = %v, want one with the resource policy keep", claim)
	}
	pod := d.Spec.Template.Spec
	mounts := pod.Containers[0].VolumeMounts
	if len(mounts) != 2 || len(pod.Volumes) != 2 {
		t.Fatalf("mounts = %v, volumes = %v, want two of each", mounts, pod.Volumes)
	}
	if dir := flagOf(pod.Containers[0], "backup-dir"); dir != mounts[0].MountPath || mounts[0].Name != pod.Volumes[0].Name ||
		pod.Volumes[0].PersistentVolumeClaim.ClaimName != claim.Name {
		t.Errorf("--backup-dir=%s, mount = %v, volume = %v, want the directory on the claim %s", dir, mounts[0], pod.Volumes[0], claim.Name)
	}

	d, claim = backupObjects(t, set(withBackups(), "backups.existingClaim", "mine"))
	if name := d.Spec.Template.Spec.Volumes[0].PersistentVolumeClaim.ClaimName; claim != nil || name != "mine" {
		t.Errorf("with existingClaim: created claim = %v, mounted claim = %s, want only the existing claim", claim, name)
	}
}

// Only one node can mount a ReadWriteOnce volume. A rollout must then never wait for a second pod.
func TestReplicasFitTheAccessMode(t *testing.T) {
	for _, c := range []struct {
		mode           any
		replicas, want int32
	}{{"ReadWriteOnce", 3, 1}, {"ReadWriteOnce", 0, 0}, {nil, 3, 1}, {"ReadWriteMany", 3, 3}} {
		d, claim := backupObjects(t, set(set(withBackups(), "backups.accessMode", c.mode), "controller.replicas", int(c.replicas)))
		shared := strings.HasSuffix(string(claim.Spec.AccessModes[0]), "Many")
		rollout := d.Spec.Strategy.RollingUpdate
		if surges := rollout == nil || rollout.MaxSurge.IntValue() > 0; *d.Spec.Replicas != c.want || surges != shared {
			t.Errorf("%v: got %d replicas and the rollout %v, want %d replicas and a surge only for a shared volume", c.mode, *d.Spec.Replicas, rollout, c.want)
		}
	}
}

func TestClaimAndNamespacesAreNotPruned(t *testing.T) {
	all := kustomize(t, "etcd", "backups")
	for _, id := range []string{"v1 Namespace /" + Namespace, "v1 Namespace /infra-credentials", "v1 PersistentVolumeClaim " + Namespace + "/infra-backups"} {
		for _, annotation := range []string{
			`"argocd.argoproj.io/sync-options":"Prune=false,Delete=false"`, `"helm.sh/resource-policy":"keep"`, `"kustomize.toolkit.fluxcd.io/prune":"disabled"`,
		} {
			if !strings.Contains(text(t, Values{id: all[id]}), annotation) {
				t.Errorf("%s lacks the annotation %s", id, annotation)
			}
		}
	}
}

// `kubectl delete -k` ignores the annotations that protect an object from Helm, Flux and Argo CD.
func TestDeletingTheKustomizationKeepsTheData(t *testing.T) {
	for id := range installation(t, "etcd", "backups", "gateway", "cert-manager") {
		if strings.HasPrefix(id, "v1 Namespace ") || strings.HasPrefix(id, "v1 PersistentVolumeClaim ") {
			t.Errorf("the kustomization includes %s", id)
		}
	}
}

func TestDefaultBucketRequiresNoClaim(t *testing.T) {
	d, claim := backupObjects(t, set(Values{}, "backups.s3SecretName", "bucket"))
	pod := d.Spec.Template.Spec
	if claim != nil || *d.Spec.Replicas != 2 {
		t.Errorf("claim = %v, replicas = %d, want two replicas without a claim", claim, *d.Spec.Replicas)
	}
	dir, mount, volume := flagOf(pod.Containers[0], "backup-s3-config"), pod.Containers[0].VolumeMounts[0], pod.Volumes[0]
	if dir != mount.MountPath || mount.Name != volume.Name || volume.Secret.SecretName != "bucket" {
		t.Errorf("--backup-s3-config=%s, mount = %v, volume = %v, want the directory of the Secret", dir, mount, volume)
	}
}

func TestWorkspaceLimitReachesTheController(t *testing.T) {
	values := withBackups()
	set(values, "backups.workspaceMaxBytes", "20Gi")
	d, _ := backupObjects(t, values)
	if got := flagOf(d.Spec.Template.Spec.Containers[0], "workspace-max-backup-bytes"); got != "20Gi" {
		t.Errorf("--workspace-max-backup-bytes = %q, want 20Gi", got)
	}
}

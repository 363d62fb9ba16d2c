package chart

import (
	"testing"
)

func TestEachNotifyFlagNamesAnOptionalSecret(t *testing.T) {
	for value, flag := range map[string]string{"notify.secretName": "notify-url-file", "notify.pingSecretName": "notify-ping-url-file"} {
		d, _ := backupObjects(t, set(Values{}, value, "mine"))
		pod := d.Spec.Template.Spec
		secret := pod.Volumes[0].Projected.Sources[0].Secret
		mounted := pod.Containers[0].VolumeMounts[0].MountPath + "/" + secret.Items[0].Path
		if got := flagOf(pod.Containers[0], flag); got != mounted || secret.Name != "mine" || !*secret.Optional {
			t.Errorf("--%s=%s, but %s comes from %+v", flag, got, mounted, secret)
		}
	}
}

package chart

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// Changing any value in values.yaml changes the rendered output.
func TestEveryValueChangesTheOutput(t *testing.T) {
	other := map[string]any{
		"image": "registry.test/other:1", "imagePullSecrets": []any{map[string]any{"name": "other-pull"}}, "replicas": 5,
		"priorityClassName": "other-class", "resources": map[string]any{"limits": map[string]any{"memory": "77Mi"}},
		"extraArgs":         []any{"--other=1"},
		"extraVolumes":      []any{map[string]any{"name": "other", "emptyDir": map[string]any{}}},
		"extraVolumeMounts": []any{map[string]any{"name": "other", "mountPath": "/other"}},
		"podAnnotations":    map[string]any{"other": "1"}, "nodeSelector": map[string]any{"other": "1"},
		"tolerations":           []any{map[string]any{"key": "other"}},
		"runAsUser":             nil,
		"credentials.namespace": "other-credentials", "credentials.createNamespace": false, "networkPolicy.enabled": false,
		"controller.enabled": false, "controller.replicas": 7, "controller.resources": map[string]any{"limits": map[string]any{"memory": "79Mi"}},
		"controller.extraArgs": []any{"--other=2"}, "controller.podAnnotations": map[string]any{"other": "2"},
		"controller.extraVolumes":      []any{map[string]any{"name": "other2", "emptyDir": map[string]any{}}},
		"controller.extraVolumeMounts": []any{map[string]any{"name": "other2", "mountPath": "/other2"}},
		"etcd.enabled":                 false, "etcd.image": "registry.test/etcd:1", "etcd.storage": "77Gi", "etcd.storageClassName": "other-class",
		"etcd.resources": map[string]any{"limits": map[string]any{"memory": "78Mi"}}, "externalEtcd.servers": "https://other:2379",
		"certManager.enabled": true, "database.secretName": "other-database",
		"backups.enabled": true, "backups.storage": "76Gi", "backups.storageClassName": "backup-class",
		"backups.accessMode": "ReadWriteMany", "backups.existingClaim": "other-claim", "backups.workspaceMaxBytes": "20Gi",
		"backups.s3SecretName": "other-bucket",
		"kcp.enabled":          true, "kcp.secretName": "other-kcp", "kcp.shardAllowedNames": []any{"shard-*", "root"},
		"kcp.credentialsNamespace": "other-accounts", "kcp.sniCertificate": true,
		"notify.secretName": "other-notify", "notify.format": "json", "notify.pingSecretName": "other-ping",
		"gateway.enabled": true, "gateway.trustedProxies": []any{"10.7.0.0/16"}, "gateway.tcpPorts": []any{2222},
		"gateway.maxRequests": 77, "gateway.routeConcurrency": 7, "gateway.bufferMiB": 78, "gateway.stallTimeout": "79s",
	}
	content, err := os.ReadFile(filepath.Join(deployed, chartDir, "values.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var defaults map[string]any
	if err := yaml.Unmarshal(content, &defaults); err != nil {
		t.Fatal(err)
	}
	before := text(t, helm(t, nil))
	for _, name := range namesIn(defaults) {
		t.Run(name, func(t *testing.T) {
			value, ok := other[name]
			if !ok {
				t.Fatal("the test has no alternative for this value: add one to the map")
			}
			values := set(Values{}, name, value)
			if strings.HasPrefix(name, "externalEtcd.") || name == "etcd.enabled" {
				values = set(set(values, "etcd.enabled", false), "externalEtcd.servers", "https://other:2379")
			}
			before := before
			if group, key, _ := strings.Cut(name, "."); slices.Contains([]string{"backups", "gateway", "kcp"}, group) && key != "enabled" {
				before, values = text(t, helm(t, set(Values{}, group+".enabled", true))), set(values, group+".enabled", true)
			}
			if name == "notify.format" {
				before, values = text(t, helm(t, set(Values{}, "notify.secretName", "url"))), set(values, "notify.secretName", "url")
			}
			after := text(t, helm(t, values))
			if after == before {
				t.Error("the rendered output did not change")
			}
			if name == "gateway.trustedProxies" {
				value = "--gateway-trusted-proxies=10.7.0.0/16"
			}
			if name == "gateway.tcpPorts" {
				value = "--gateway-tcp-ports=2222"
			}
			if name == "kcp.shardAllowedNames" {
				value = "--kcp-shard-allowed-names=shard-*,root"
			}
			switch v := value.(type) {
			case string:
				if !strings.Contains(after, v) {
					t.Errorf("the rendered output does not contain %q", v)
				}
			case []any, map[string]any:
				if b, err := json.Marshal(v); err != nil || !strings.Contains(after, strings.Trim(string(b), "[]{}")) {
					t.Errorf("the rendered output does not contain %s (error %v)", b, err)
				}
			}
		})
	}
}

// namesIn returns the names of all Helm values. The name of a nested value has the form group.key.
func namesIn(defaults map[string]any) []string {
	var out []string
	for name, v := range defaults {
		group, isGroup := v.(map[string]any)
		if !isGroup || len(group) == 0 || name == "resources" {
			out = append(out, name)
			continue
		}
		for key := range group {
			out = append(out, name+"."+key)
		}
	}
	return out
}

func TestChartRejectsInvalidValues(t *testing.T) {
	for _, c := range []struct {
		values map[string]any
		want   string
	}{
		{map[string]any{"replica": 3}, "replica"},
		{map[string]any{"replicas": "three"}, "replicas"},
		{set(withBackups(), "backups.accessMode", "ReadOnlyMany"), "accessMode"},
		{Values{"kcp": Values{"shardAllowedNames": []any{}}}, "shardAllowedNames"},
		{Values{"kcp": Values{"enabled": true}, "extraArgs": []any{"--kcp-kubeconfig=/etc/kcp/provider.kubeconfig"}}, "also configures kcp"},
		{map[string]any{"image": ""}, "set image"},
		{map[string]any{"etcd": map[string]any{"enabled": false}}, "set externalEtcd.servers"},
	} {
		if _, err := Render(deployed, Namespace, c.values); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: %v, want %q", c.values, err, c.want)
		}
	}
}

// The gateway is enabled. The chart must raise the controller's earlier default memory limit, and must keep a
// limit that the user has changed or removed.
func TestGatewayRaisesTheDefaultMemoryLimit(t *testing.T) {
	for want, resources := range map[string]any{
		"limits: memory: 3Gi requests:":       Values{},
		"resources: limits: memory: 3Gi":      Values{"limits": Values{"memory": "512Mi"}},
		"limits: memory: 4Gi requests:":       Values{"limits": Values{"memory": "4Gi"}},
		"resources: requests: cpu: 50m":       Values{"limits": nil},
		"timeoutSeconds: 5 securityContext: ": nil,
	} {
		files, err := Render(deployed, Namespace, set(set(Values{}, "gateway.enabled", true), "controller.resources", resources))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(strings.Fields(files["controller.yaml"]), " "); !strings.Contains(got, want) {
			t.Errorf("with the resources %v, the manifest does not contain %q: %s", resources, want, got)
		}
	}
}

// A release sets the chart's versions. Every container must get that version, unless the image names another.
func TestImageTagDefaultsToTheReleasesVersion(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(deployed)); err != nil {
		t.Fatal(err)
	}
	const released = "{apiVersion: v2, name: infra-apiserver, version: 1.2.3, appVersion: 1.2.3}"
	if err := os.WriteFile(filepath.Join(dir, chartDir, "Chart.yaml"), []byte(released), 0o600); err != nil {
		t.Fatal(err)
	}
	for image, tag := range map[string]string{
		"registry.test/infra": ":v1.2.3", "registry.test:5000/infra": ":v1.2.3", "registry.test/infra:mine": "", "registry.test/infra@sha256:00": "",
	} {
		files, err := Render(dir, Namespace, Values{"image": image})
		if err != nil {
			t.Fatal(err)
		}
		all := files["deployment.yaml"] + files["controller.yaml"] + files["etcd.yaml"]
		if got := strings.Count(all, `image: "`+image+tag+`"`); got != 4 {
			t.Errorf("%d containers have the image %s, want 4", got, image+tag)
		}
	}
}

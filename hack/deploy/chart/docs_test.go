package chart

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// Each kustomization in the docs must build without errors, and must have its documented effect.
func TestKustomizationsOfTheDocs(t *testing.T) {
	var doc []byte
	for _, name := range []string{"cluster-setup.md", "reference/cluster.md"} {
		page, err := os.ReadFile("../../../docs/" + name)
		if err != nil {
			t.Fatal(err)
		}
		doc = append(doc, page...)
	}
	wants := []string{"registry.example.com/infra-apiserver@sha256:", "--audit-policy-file=/etc/audit/policy.yaml", "--backup-dir=/var/lib/infra-backups", "--gateway-listen=:7480", "cert-manager.io/v1 Certificate", "https://etcd-1.example.com:2379", "--database=/etc/infra-apiserver/database/uri"}
	blocks := regexp.MustCompile("(?s)```yaml\n(.*?)```|<<EOF\n(resources:.*?)EOF\n").FindAllSubmatch(doc, -1)
	// The docs use shell expressions to split the image name that `make push` prints. Replace those
	// expressions with sample results.
	pushed := strings.NewReplacer("${IMAGE%@*}", "registry.example.com/infra-apiserver", "${IMAGE#*@}", "sha256:"+strings.Repeat("0", 64))
	for i, b := range blocks {
		text := string(b[1]) + string(b[2])
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			if !strings.Contains(text, "resources:") {
				text = "resources: [../../artifacts/deploy/default]\n" + text
			}
			built := kustomizeText(t, pushed.Replace(text))
			var ids []string
			for id := range built {
				ids = append(ids, id)
			}
			got := fmt.Sprint(built, ids)
			for j, want := range wants {
				if (i == j) != strings.Contains(got, want) && (i == j || want != "registry.example.com/infra-apiserver@sha256:") {
					t.Errorf("output contains %q = %t, want %t", want, i != j, i == j)
				}
			}
		})
	}
	if len(blocks) != len(wants) {
		t.Errorf("got %d kustomizations, want %d", len(blocks), len(wants))
	}
}

// When the chart is installed in another namespace, no rendered file mentions the default
// namespace.
func TestHelmInAnotherNamespace(t *testing.T) {
	for _, v := range variants {
		rendered, err := Render(deployed, "elsewhere", v.values)
		if err != nil {
			t.Fatal(err)
		}
		for name, text := range rendered {
			if strings.Contains(text, Namespace) {
				t.Errorf("%s: %s mentions the default namespace %s", v.name, name, Namespace)
			}
		}
	}
}

// The Helm values in artifacts/kcp must configure both the server and the controller. If a
// command-line flag names a file, that file must be mounted in the container.
func TestValuesForKCP(t *testing.T) {
	text, err := os.ReadFile("../../../artifacts/kcp/host/values.yaml")
	if err != nil {
		t.Fatal(err)
	}
	// The file is read after the user's own values, which must remain.
	values := set(Values{"extraArgs": []any{"--own-server-flag"}}, "controller.extraArgs", []any{"--own-controller-flag"})
	if err := yaml.Unmarshal(text, &values); err != nil {
		t.Fatal(err)
	}
	rendered, err := Render(deployed, Namespace, values)
	if err != nil {
		t.Fatal(err)
	}
	for file, wants := range map[string][]string{
		"deployment.yaml": {"--kcp-shard-client-ca-file=/etc/kcp/client-ca.crt", "mountPath: /etc/kcp", `secretName: "kcp"`, "--own-server-flag"},
		"controller.yaml": {"--server-kubeconfig=/etc/kcp/server.kubeconfig", "mountPath: /etc/kcp", "path: serving-ca.crt", "--own-controller-flag"},
	} {
		for _, want := range wants {
			if !strings.Contains(rendered[file], want) {
				t.Errorf("%s lacks %s", file, want)
			}
		}
	}
}

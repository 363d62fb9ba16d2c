package kubectlinfra

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/internal/testutil/testkubectl"
)

// k9sEntry describes one plugin in the k9s plugin file. Its fields are a subset of those in k9s
// 0.50, and the file must not use any others.
type k9sEntry struct {
	ShortCut    string   `json:"shortCut"`
	Description string   `json:"description"`
	Scopes      []string `json:"scopes"`
	Command     string   `json:"command"`
	Args        []string `json:"args"`
	Background  bool     `json:"background"`
	Override    bool     `json:"override"`
	Dangerous   bool     `json:"dangerous"`
}

// k9s simulates the program k9s by running the entries of the plugin file.
type k9s struct {
	*workstation
	entries             map[string]k9sEntry
	kubeconfig, context string
}

// newK9s returns a simulated k9s that is configured with two kubeconfig files. The selected context
// deliberately differs from the current-context in those files.
func newK9s(t *testing.T, kubeconfig string) *k9s {
	t.Helper()
	root, err := testkubectl.ModuleRoot()
	require.NoError(t, err)
	text, err := os.ReadFile(filepath.Join(root, "artifacts", "k9s", "k9s-plugin.yaml"))
	require.NoError(t, err)
	var file struct {
		Plugins map[string]k9sEntry `json:"plugins"`
	}
	require.NoError(t, yaml.UnmarshalStrict(text, &file))

	w := newWorkstation(t)
	require.NoError(t, os.Symlink(testkubectl.Program(t), filepath.Join(w.home, "bin", "kubectl")))
	require.NoError(t, os.MkdirAll(filepath.Dir(w.config), 0o700))
	require.NoError(t, os.WriteFile(w.config, nil, 0o600))
	config, err := clientcmd.LoadFromFile(kubeconfig)
	require.NoError(t, err)
	first := filepath.Join(w.home, "kubeconfig")
	require.NoError(t, clientcmd.WriteToFile(clientcmdapi.Config{CurrentContext: "missing"}, first))
	return &k9s{w, file.Plugins, first + string(filepath.ListSeparator) + kubeconfig, config.CurrentContext}
}

// press simulates a key press on the selected object. It runs the plugin that is bound to the key,
// and returns the output.
func (k *k9s) press(t *testing.T, key, resource, name, input string) string {
	t.Helper()
	variables := map[string]string{
		"KUBECONFIG": k.kubeconfig, "CONTEXT": k.context, "CLUSTER": "a", "USER": "b", "GROUPS": "c", "NAMESPACE": "", "NAME": name, "FILTER": name,
		"RESOURCE_GROUP": "socialweb.computer", "RESOURCE_VERSION": "v1alpha1", "RESOURCE_NAME": resource,
	}
	reference := regexp.MustCompile(`\$[\w-]+|\$\{[\w-]+\}`)
	for _, e := range k.entries {
		if e.ShortCut != key || !slices.Contains(e.Scopes, resource) {
			continue
		}
		require.NotEmpty(t, e.Description, "k9s requires a description")
		require.False(t, e.Background, "a background command has no terminal")
		command := []string{input, e.Command}
		for _, arg := range e.Args {
			command = append(command, reference.ReplaceAllStringFunc(arg, func(text string) string {
				if value, ok := variables[strings.ToUpper(strings.Trim(text, "${}"))]; ok {
					return value
				}
				return text
			}))
		}
		r := k.do(t.Context(), `input=$1; shift; printf %s "$input" | "$@" 2>&1`, command...)
		require.Zero(t, r.code, "%s%s", r.out, r.err)
		return r.out
	}
	t.Fatalf("no entry has the key %q for %s", key, resource)
	return ""
}

// testK9s depends on objects from earlier tests. TestGuests creates the Infra named "web", and
// testComputeContractGuests creates the other objects.
func testK9s(t *testing.T, p plugin) {
	const pause = "\nPress Enter to return to k9s."
	k := newK9s(t, p.Kubeconfig)
	const prompt = "Contract (front job large): "
	require.Equal(t, prompt+"front-1\n", k.press(t, "s", "infras", "web", "\nhostname\n"), "the first contract is the default")
	require.Equal(t, prompt+p.run(t, "logs", "web", "job")+pause, k.press(t, "l", "infras", "web", "job\n"))
	require.Equal(t, "alone\n", k.press(t, "s", "computecontracts", "alone", "hostname\n"))
	require.Equal(t, "standalone\n"+pause, k.press(t, "l", "computecontracts", "alone", ""))
	for _, key := range []string{"l", "s"} {
		require.Regexp(t, `(?s)contract only of ephemeralinfra staged is not requested.*`+pause, k.press(t, key, "ephemeralinfras", "staged", ""))
	}
}

package kubectlinfra

import (
	"encoding/json"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// printResult prints the result in the format of `kubectl patch`.
func (m *contractCommand) printResult(d *client.Deployment, contracts, changed []string) error {
	m.warn(d, contracts)
	switch m.output {
	case "name":
		_, err := fmt.Fprintln(m.Out, d)
		return err
	case "json", "yaml":
		text, err := manifest(d.Object, d.Kind, m.output)
		out := m.Out
		if m.output == "yaml" {
			out = m.raw().Out // YAML escapes control characters in its own way
		}
		if err == nil {
			_, err = out.Write(text)
		}
		return err
	}
	suffix := map[string]string{"client": " (dry run)", "server": " (server dry run)"}[m.dryRun]
	for _, name := range contracts {
		note := suffix
		if !slices.Contains(changed, name) {
			note = " (no change)" + suffix
		}
		if _, err := fmt.Fprintf(m.Out, "%s contract/%s %s%s\n", d, name, m.done, note); err != nil {
			return err
		}
	}
	return nil
}

// warn prints a warning if the change will have no effect.
func (m *contractCommand) warn(d *client.Deployment, contracts []string) {
	if client.HasEnded(d) && m.name != "release" {
		fmt.Fprintf(m.Err, "Warning: %s has ended, so this change has no effect; to run it again, %s\n", d.Describe(), client.RerunAdvice)
		return
	}
	if m.name != "request" {
		return
	}
	for _, name := range contracts {
		switch phase := d.PhaseOf(name); phase {
		case v1alpha1.ContractPhaseReleased, v1alpha1.ContractPhaseFailed:
			fmt.Fprintf(m.Err, "Warning: contract %s is %s, which is final: stage it first to request it again\n", name, phase)
		}
	}
}

// manifest formats an object as `kubectl get -o json` or `-o yaml` does.
func manifest(obj runtime.Object, k *client.Kind, format string) ([]byte, error) {
	obj = obj.DeepCopyObject()
	obj.GetObjectKind().SetGroupVersionKind(v1alpha1.SchemeGroupVersion.WithKind(k.Name))
	object(obj).SetManagedFields(nil)
	if format == "yaml" {
		text, err := json.Marshal(obj)
		if err != nil {
			return nil, err
		}
		// The converter rejects the control characters that encoding/json leaves unescaped.
		return yaml.JSONToYAML([]byte(printable.Line(string(text))))
	}
	text, err := json.MarshalIndent(obj, "", "    ")
	return append(text, '\n'), err
}

package client

import (
	"encoding/json"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/duration"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Fate returns sentences that say what happens to the disk and the data when a contract's guest ends.
func Fate(d *Deployment, contract string, skipBackup bool) string {
	disk := "Its host may not keep the disk."
	switch keep := find.First(d.Status.Guests, func(g v1alpha1.ContractGuest) bool { return g.Contract == contract }).KeepSeconds; {
	case keep == nil:
	case *keep == 0:
		disk = "Its disk is deleted permanently."
	default:
		disk = "Its host keeps the disk for " + duration.HumanDuration(time.Duration(*keep)*time.Second) + "."
	}
	switch {
	case !d.HasData(contract):
		return disk
	case skipBackup:
		return disk + " Its backups are kept, but the changes since the last one are not backed up."
	}
	return disk + " Its backups are kept, and it takes a final one if it is running and reachable."
}

// Draft returns the manifest of a deployment that does not exist yet. The manifest has no status.
func Draft(d *Deployment) (map[string]any, error) {
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(d.Object)
	if err != nil {
		return nil, err
	}
	fields["apiVersion"], fields["kind"] = v1alpha1.SchemeGroupVersion.String(), d.Kind.Name
	delete(fields, "status")
	return fields, nil
}

// YAML encodes a value as kubectl does. The result contains no raw control characters except line breaks.
func YAML(value any) ([]byte, error) {
	text, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	// JSONToYAML rejects some control characters that encoding/json leaves unescaped, so
	// printable.Line escapes them first.
	return yaml.JSONToYAML([]byte(printable.Line(string(text))))
}

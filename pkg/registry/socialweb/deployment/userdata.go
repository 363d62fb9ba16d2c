package deployment

import (
	"fmt"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest/userdata"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// userDataWarnings reports the user data that the guests would reject or partly ignore.
func userDataWarnings(spec *socialweb.InfraSpec) []string {
	var warnings []string
	for i := range spec.Contracts {
		c := &spec.Contracts[i]
		cloudImage := strings.Contains(c.Image, "://") // only cloud images have a URL
		for _, w := range userdata.Check([]byte(c.UserData), cloudImage) {
			warnings = append(warnings, fmt.Sprintf("spec.contracts[%d].userData: %s", i, printable.Line(w)))
		}
	}
	return warnings
}

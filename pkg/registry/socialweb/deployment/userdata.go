package deployment

import (
	"fmt"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest/userdata"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// userDataWarnings reports the user data that the guests would reject or partly ignore. It parses only
// what differs from the old spec, and omits the warnings that already applied to that.
func userDataWarnings(spec, old *v1alpha1.InfraSpec) (warnings []string) {
	var in userdata.Inspector
	for i := range spec.Contracts {
		c := &spec.Contracts[i]
		was := contractNamed(old, c.Name)
		if c.UserData == was.UserData && c.Image == was.Image && (c.Data == nil) == (was.Data == nil) {
			continue
		}
		found := contractWarnings(&in, c)
		if len(found) > 0 && was.UserData != "" {
			known := contractWarnings(&in, was)
			found = slices.DeleteFunc(found, func(w string) bool { return slices.Contains(known, w) })
		}
		for _, w := range found {
			warnings = append(warnings, fmt.Sprintf("spec.contracts[%d].userData: %s", i, printable.Line(w)))
		}
	}
	return warnings
}

// contractNamed returns an empty contract if the spec has none of that name.
func contractNamed(spec *v1alpha1.InfraSpec, name string) *v1alpha1.Contract {
	if i := slices.IndexFunc(spec.Contracts, func(c v1alpha1.Contract) bool { return c.Name == name }); i >= 0 {
		return &spec.Contracts[i]
	}
	return &v1alpha1.Contract{}
}

func contractWarnings(in *userdata.Inspector, c *v1alpha1.Contract) []string {
	cloudImage := strings.Contains(c.Image, "://") // only cloud images have a URL
	return slices.Concat(in.Check([]byte(c.UserData), cloudImage), restoredAccounts(in, c))
}

// restoredAccounts reports user data that works in the first guest, but can fail after a move or a restore.
func restoredAccounts(in *userdata.Inspector, c *v1alpha1.Contract) []string {
	if c.Data == nil {
		return nil
	}
	command := in.UnconditionalAccountCommand([]byte(c.UserData))
	if command == "" {
		return nil
	}
	database := "passwd"
	if strings.Contains(command, "group") {
		database = "group"
	}
	return []string{fmt.Sprintf("%s fails in the next guest if the account owns files in data.paths, because a restore creates their owners first: "+
		"write `getent %s NAME || %[1]s ...`, or move the command to data.prepare", command, database)}
}

package container

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"

	"k8s.io/apimachinery/pkg/util/version"
)

// outdatedPrograms returns a problem with its remedy for crun and for Linux, if they are too old. Neither prevents
// guests, because distributions add features to their old versions.
func outdatedPrograms(ctx context.Context) []string {
	crun, _ := exec.CommandContext(ctx, "crun", "--version").Output() // Check reports a crun that does not run.
	linux, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	return outdated(string(crun), string(linux))
}

var majorAndMinor = regexp.MustCompile(`\d+\.\d+`)

func outdated(crun, linux string) (problems []string) {
	for _, p := range []struct{ name, text, required, effect string }{
		{"crun", crun, "1.8", "guests may not start"},
		{"Linux", linux, "5.19", "Docker in a guest cannot use overlays"},
	} {
		if found, err := version.ParseGeneric(majorAndMinor.FindString(p.text)); err == nil && found.LessThan(version.MustParseGeneric(p.required)) {
			problems = append(problems, fmt.Sprintf("%s %s is too old, so %s: upgrade to %[1]s %[4]s or later", p.name, found, p.effect, p.required))
		}
	}
	return problems
}

package checkout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// Risk is a consequence of a deploy that the user must accept by name. It is usually a mistake.
type Risk string

// These are the risks, with what names one.
const (
	// LostVariable has the name of a variable that the project still uses, and that no longer has a value.
	LostVariable Risk = "lost-variable"
	// EmptyService has the name of a service that starts without its data, which stays in the guest.
	EmptyService Risk = "empty-service"
	// OtherProject has the name of the project, if nothing of it remains, or if it has come from another Compose file.
	OtherProject Risk = "other-project"
)

// Accepted has the names that the user has given for each risk.
type Accepted map[Risk][]string

// ParseAccepted reads values of the form RISK=NAME[,NAME…].
func ParseAccepted(values []string) (Accepted, error) {
	accepted := Accepted{}
	for _, value := range values {
		risk, names, _ := strings.Cut(value, "=")
		if !slices.Contains([]Risk{LostVariable, EmptyService, OtherProject}, Risk(risk)) || names == "" {
			return nil, fmt.Errorf("%q: use %s=VARIABLE, %s=SERVICE or %s=NAME", value, LostVariable, EmptyService, OtherProject)
		}
		accepted[Risk(risk)] = append(accepted[Risk(risk)], strings.Split(names, ",")...)
	}
	return accepted, nil
}

// unaccepted returns the names that the user has not given for a risk.
func (c *Checkout) unaccepted(risk Risk, names ...string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(c.Accepted[risk], name) })
}

// maxText limits a part of a message that comes from the guest or from the Secret.
const maxText = 2000

// requireConsent asks about a finding. If nobody can answer, it refuses with a remedy and the flag that accepts it.
func (c *Checkout) requireConsent(ctx context.Context, risk Risk, names []string, finding, remedy string) error {
	finding = printable.Excerpt(finding+remedy, maxText)
	if c.Files.User.CanAsk() {
		return c.askToContinue(ctx, finding)
	}
	flag := printable.Excerpt(printable.ShellQuote(string(risk)+"="+strings.Join(names, ",")), maxText)
	return fmt.Errorf("%s. If you intend that, add --accept %s", finding, flag)
}

func (c *Checkout) askToContinue(ctx context.Context, finding string) error {
	c.Files.User.Warn(finding)
	agrees, err := c.Files.User.Agrees(ctx, "Do you want to continue?")
	if err == nil && !agrees {
		err = errors.New("canceled: the project keeps running as it is")
	}
	return err
}

// checkProject compares the project with the deployed revision.
func (c *Checkout) checkProject(ctx context.Context) error {
	if err := c.checkRelated(ctx); err != nil {
		return err
	}
	lost := c.unaccepted(LostVariable, c.Project.LostVariables()...)
	if len(lost) == 0 {
		return nil
	}
	return c.requireConsent(ctx, LostVariable, lost, "the deployed project has values for "+strings.Join(lost, ", ")+", which are now unset or empty",
		": set them again in .env, with --env-file, or in the secrets of your CI job")
}

// checkRelated keeps a project from replacing another one by mistake. Many are in a directory with a name such as docker.
func (c *Checkout) checkRelated(ctx context.Context) error {
	name := c.Project.Name
	const remedy = ": to run both, choose a new name with kubectl infra deploy NAME"
	switch differences := c.Project.Differences(); {
	case len(c.unaccepted(OtherProject, name)) == 0:
	case c.Project.OtherOrigin() != "":
		return c.requireConsent(ctx, OtherProject, []string{name}, fmt.Sprintf("these files would replace the project %s, which was deployed from %.200q, "+
			"and would use its data", name, c.Project.OtherOrigin()), remedy)
	case c.Project.IsAnother():
		return c.requireConsent(ctx, OtherProject, []string{name}, fmt.Sprintf("these files would replace the project %s, which has other services (%s), "+
			"other images and other volumes", name, printable.Message(strings.Join(c.Project.DeployedServices(), ", "))), remedy)
	case len(differences) > 0 && c.Files.User.CanAsk(): // A pipeline makes such edits on an ordinary day.
		return c.askToContinue(ctx, printable.Excerpt(fmt.Sprintf("these files may be those of another project than %s, because %s",
			name, strings.Join(differences, ", ")), maxText)+remedy)
	}
	return nil
}

// checkStranded keeps a service from starting without its data.
func (c *Checkout) checkStranded(ctx context.Context, stranded []project.Stranded) error {
	var services, findings []string
	for _, s := range stranded {
		if len(c.unaccepted(EmptyService, s.Service)) > 0 {
			services, findings = append(services, s.Service), append(findings, s.Message)
		}
	}
	if len(services) == 0 {
		return nil
	}
	slices.Sort(services)
	return c.requireConsent(ctx, EmptyService, slices.Compact(services), strings.Join(findings, "; "), "")
}

package console

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/guest/userdata"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// formFields maps a part of an API field's path to a field of NewGuest.
var formFields = map[string]string{
	"metadata.name": "name", ".vmName": "name", ".bidderDids": "host", ".image": "image", ".cpu": "cpu", ".memory": "memory", ".storage": "storage",
	".ttlSeconds": "lifetime", ".userData": "script", "spec.private": "public", ".data.": "data", "spec.backups": "data", "spec.checks": "checks",
}

// form is a parsed NewGuest.
type form struct {
	provision.LastingOptions
	// errors maps fields to their errors.
	errors map[string]string
	// format and args describe the equivalent command.
	format string
	args   []string
}

// field parses a field unless it is empty. The function returns the value of the field's flag.
func (f *form) field(name, flag, value string, parse func(string) (string, error)) {
	if value = strings.TrimSpace(value); value == "" {
		return
	}
	arg, err := parse(value)
	if err != nil {
		f.errors[name] = text(err.Error())
	}
	f.format, f.args = f.format+" --"+flag+" %s", append(f.args, arg)
}

func quantity(to **resource.Quantity, parse func(string) (resource.Quantity, error)) func(string) (string, error) {
	return func(value string) (string, error) {
		q, err := parse(value)
		*to = &q
		return q.String(), err
	}
}

func (f *form) addDirectory(value string) (string, error) {
	dir := path.Clean(value)
	switch err := v1alpha1.CheckDataPath(dir, f.DataPaths...); {
	case f.TTL != 0:
		return "", errors.New("a guest with a lifetime has no backups: clear the lifetime or the directories")
	case strings.Contains(dir, ",/"), strings.Contains(dir, " /"):
		return "", fmt.Errorf("%q: put each directory on its own line", value)
	case err != nil:
		return "", fmt.Errorf("%q: %w", value, err)
	}
	f.DataPaths = append(f.DataPaths, dir)
	return wordOr(dir, "DIRECTORY"), nil
}

func (s *Server) parseForm(ctx context.Context, n *NewGuest) *form {
	f := &form{errors: map[string]string{}, format: "create %s"}
	f.Name, f.Public = strings.TrimSpace(n.Name), n.Public
	f.args = []string{f.Name}
	f.field("host", "bidder", n.Host, func(value string) (_ string, err error) {
		if f.Bidders, err = s.opts.Identities().ResolveAccounts(ctx, []string{value}); err != nil {
			return "", err
		}
		return f.Bidders[0], nil
	})
	f.field("image", "image", n.Image, func(value string) (string, error) {
		f.Image = value
		return value, nil
	})
	f.field("cpu", "cpu", n.CPU, quantity(&f.Resources.CPU, units.ParseCores))
	f.field("memory", "memory", n.Memory, quantity(&f.Resources.Memory, units.ParseSize))
	f.field("storage", "storage", n.Storage, quantity(&f.Resources.Storage, units.ParseSize))
	f.field("lifetime", "ttl", n.Lifetime, func(value string) (_ string, err error) {
		if f.TTL, err = units.ParseDuration(value); err != nil {
			return "", err
		}
		return units.FormatDuration(f.TTL), provision.CheckTTL(f.TTL)
	})
	f.field("script", "user-data", n.Script, func(value string) (string, error) {
		f.UserData = value + "\n"
		if err := userdata.Validate([]byte(f.UserData)); err != nil {
			return "", fmt.Errorf("the guest would reject this script: %w", err)
		}
		return "FILE", nil
	})
	for line := range strings.Lines(n.Data) {
		f.field("data", "data", line, f.addDirectory)
	}
	for line := range strings.Lines(n.Checks) {
		f.field("checks", "check", line, func(value string) (string, error) {
			checks, err := provision.ParseChecks([]string{value})
			f.Checks = append(f.Checks, checks...)
			return wordOr(value, "CHECK"), err
		})
	}
	if f.Public {
		f.format += " --public"
	}
	if f.Public && f.UserData != "" {
		warn(ctx, "anyone can read the startup script of a public deployment; if the script contains a secret, keep the deployment private")
	}
	return f
}

// create creates a guest as `kubectl infra create` does, but does not wait for it.
func (s *Server) create(r *http.Request, n *NewGuest) (*Result, error) {
	ctx, c := r.Context(), s.opts.Client
	f := s.parseForm(ctx, n)
	invalid := &requestError{http.StatusUnprocessableEntity, Failure{Message: "nothing was created: correct the marked fields", Fields: f.errors}}
	d, err := provision.LastingDeployment(&f.LastingOptions)
	if err == nil {
		err = provision.CheckNameIsFree(ctx, c.FailFast(), d.Name)
	}
	switch {
	case err != nil && explain(err).status != invalid.status:
		return nil, err
	case err != nil:
		f.errors["name"] = text(err.Error())
	}
	if len(f.errors) > 0 {
		return nil, invalid
	}
	draft, err := client.Draft(d)
	if err != nil {
		return nil, err
	}
	manifest, err := client.YAML(draft)
	if err != nil {
		return nil, err
	}
	result := &Result{Message: d.Name + " is valid.", Command: s.opts.command(f.format, f.args...), YAML: string(manifest)}
	_, err = provision.Create(ctx, c, d, n.DryRun)
	switch {
	case addCauses(f.errors, err):
		return nil, invalid
	case err != nil && n.DryRun:
		return nil, err
	case err != nil:
		return nil, afterWrite(err)
	case !n.DryRun:
		result.Message, result.Key = d.Name+" was created.", d.Kind.Short+"/"+d.Name+"/"+client.GuestContract
	}
	result.Warnings = warningsOf(ctx)
	return result, nil
}

// addCauses assigns the causes of a validation error to the form's fields. It reports whether each cause has a field.
func addCauses(fields map[string]string, err error) bool {
	status, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok || !apierrors.IsInvalid(err) || status.ErrStatus.Details == nil {
		return false
	}
	for _, cause := range status.ErrStatus.Details.Causes {
		var assigned bool
		for part, field := range formFields {
			if strings.Contains(cause.Field, part) {
				fields[field], assigned = text(cause.Message), true
			}
		}
		if !assigned {
			return false
		}
	}
	return len(fields) > 0
}

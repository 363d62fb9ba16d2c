package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"socialweb.computer/infra-apiserver/internal/model/view"
)

// Reference is an object as a user names it: [TYPE/]NAME[/CONTRACT].
type Reference struct {
	Target
	// Contract is empty if the reference names a whole object.
	Contract string
	// EitherKind is true if the user gave no type. The reference then means the Infra, or the
	// EphemeralInfra if no Infra has the name.
	EitherKind bool
	// Typed is true if the user gave a type.
	Typed bool
}

// ParseReference parses [TYPE/]NAME[/CONTRACT]. TYPE must be one of the allowed kinds. An argument
// with two parts is TYPE/NAME if its first part is a type, and NAME/CONTRACT otherwise.
func ParseReference(arg string, defaultKind *Kind, allowed ...*Kind) (Reference, error) {
	parts := strings.Split(arg, "/")
	switch {
	case arg == "":
		return Reference{}, fmt.Errorf("the name is empty: %s", ListAdvice)
	case len(parts) > 3 || slices.Contains(parts, ""):
		return Reference{}, fmt.Errorf("arguments in resource/name form must have a single resource and name: %q", arg)
	case len(parts) == 1:
		return Reference{Target: Target{Kind: defaultKind, Name: arg}, EitherKind: defaultKind == Infras}, nil
	case len(parts) == 2 && !view.IsType(parts[0]):
		return Reference{Target: Target{Kind: defaultKind, Name: parts[0]}, Contract: parts[1], EitherKind: defaultKind == Infras}, nil
	}
	t, err := ParseTarget(parts[0]+"/"+parts[1], defaultKind, allowed...)
	if err != nil || len(parts) == 2 {
		return Reference{Target: t, Typed: true}, err
	}
	if !t.Kind.IsDeployment() {
		return Reference{}, fmt.Errorf("%s has no contracts: remove /%s", t.Describe(), parts[2])
	}
	return Reference{Target: t, Contract: parts[2], Typed: true}, nil
}

// MayBeMistyped reports whether the argument was NAME/CONTRACT without a type. If no deployment has
// that name, the user may have meant TYPE/NAME and misspelled the type.
func (r Reference) MayBeMistyped() bool { return !r.Typed && r.Contract != "" }

// ListAdvice is the remedy for a name that does not exist.
const ListAdvice = "to see the names of your guests, run kubectl infra list"

// Find reads the deployment that a reference names. It tries the EphemeralInfra only after the
// server has confirmed that the Infra does not exist, so an outage never selects another guest.
// A user may have access only to Infras. A missing Infra then still counts as absent, and the error
// says that the EphemeralInfras were not checked.
func (c *Client) Find(ctx context.Context, r Reference) (*Deployment, error) {
	d, err := c.Deployment(ctx, r.Target)
	if !r.EitherKind || !IsAbsent(err) {
		return d, err
	}
	d, other := c.Deployment(ctx, Target{Kind: EphemeralInfras, Name: r.Name})
	switch {
	case IsAbsent(other):
		return nil, err
	case IsNotServed(other), apierrors.IsForbidden(other):
		return nil, &uncheckedError{absent: err, cause: other}
	}
	return d, other
}

// FindDeclared is like Find, but also checks that the deployment has the reference's contract.
func (c *Client) FindDeclared(ctx context.Context, r Reference) (*Deployment, error) {
	d, err := c.Find(ctx, r)
	switch {
	case r.MayBeMistyped() && IsAbsent(err):
		unknown := &absentError{message: fmt.Sprintf("%q is neither a deployment nor a supported resource type: %s", r.Name, ListAdvice), mistyped: true}
		if unchecked, ok := errors.AsType[*uncheckedError](err); ok {
			return nil, &uncheckedError{absent: unknown, cause: unchecked.cause}
		}
		return nil, unknown
	case err == nil && r.Contract != "" && !d.HasContract(r.Contract):
		return nil, &absentError{message: NoSuchContract(d, strconv.Quote(r.Contract)).Error()}
	}
	return d, err
}

// Resolve returns the object that a reference names. It calls the API only if the kind or the
// contract is in doubt.
func (c *Client) Resolve(ctx context.Context, r Reference) (Target, error) {
	if !r.EitherKind && r.Contract == "" {
		return r.Target, nil
	}
	d, err := c.FindDeclared(ctx, r)
	if err != nil {
		return r.Target, err
	}
	return d.Target, nil
}

// Contracts returns the reference's contract, followed by the contracts that further arguments
// name. Each of these arguments is either CONTRACT or NAME/CONTRACT. If the reference has a contract,
// only NAME/CONTRACT is allowed, because a single word could also name another deployment.
func (r Reference) Contracts(args ...string) ([]string, error) {
	var names []string
	if r.Contract != "" {
		names = append(names, r.Contract)
	}
	for _, arg := range args {
		switch other, err := ParseReference(arg, r.Kind, Infras, EphemeralInfras); {
		case err == nil && other.Target == r.Target && other.Contract != "":
			arg = other.Contract
		case r.Contract != "":
			return nil, fmt.Errorf("%q is not of the form %s/CONTRACT: use that form for each further contract, "+
				"and run a separate command for another deployment", arg, r.Name)
		}
		names = append(names, arg)
	}
	return names, nil
}

// ParseTarget parses NAME or TYPE/NAME. A name without a type has the default kind, and TYPE must
// be one of the allowed kinds.
func ParseTarget(arg string, defaultKind *Kind, allowed ...*Kind) (Target, error) {
	typ, name, found := strings.Cut(arg, "/")
	switch {
	case !found:
		return Target{Kind: defaultKind, Name: arg}, nil
	case name == "" || strings.Contains(name, "/"):
		return Target{}, fmt.Errorf("arguments in resource/name form must have a single resource and name: %q", arg)
	}
	var known []string
	for _, k := range allowed {
		if k.Matches(typ) {
			return Target{Kind: k, Name: name}, nil
		}
		known = append(known, k.Singular)
	}
	return Target{}, fmt.Errorf("unsupported resource type %q: must be one of %s", typ, strings.Join(known, ", "))
}

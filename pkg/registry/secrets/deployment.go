package secrets

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Spec is what of a deployment counts here.
type Spec func(obj runtime.Object) (name string, spec *socialweb.InfraSpec)

// Admit implements registry.Kind's Admit for deployments: it writes what was agreed to, or
// refuses.
func (s Spec) Admit(r Reader) func(ctx context.Context, obj, old runtime.Object) error {
	return func(ctx context.Context, obj, old runtime.Object) error {
		name, now := s(obj)
		was := &socialweb.InfraSpec{}
		if old != nil {
			_, was = s(old)
		}
		for i := range now.Secrets {
			entry, before := &now.Secrets[i], entryOf(was, now.Secrets[i].Contract)
			path := field.NewPath("spec", "secrets").Index(i)
			ask, err := agree(entry, before, recipientOf(now, entry.Contract), recipientOf(was, entry.Contract), path)
			if err != nil {
				return apierrors.NewInvalid(socialweb.Kind("Infra"), name, field.ErrorList{err})
			}
			if !ask {
				continue
			}
			if may, why := r.may(ctx, entry.SecretRef); !may {
				return apierrors.NewForbidden(socialweb.Resource("infras"), name, fmt.Errorf(
					"%s: the guest of contract %q receives Secret %s, so you must be able to read it%s", path, entry.Contract, shown(entry.SecretRef), why))
			}
		}
		return nil
	}
}

// agree sets who gets a Secret, and tells whether the author of the write has to be able to
// read it. is and was are the recipients by the contract after the write and before.
func agree(entry, before *socialweb.ContractSecret, is, was string, path *field.Path) (ask bool, err *field.Error) {
	said := entry.Recipient
	switch {
	case said != "" && (before == nil || said != before.Recipient):
		if said != is {
			return false, field.Invalid(path.Child("recipient"), said, "the contract has changed: review it again, or omit this field")
		}
		return true, nil
	case before == nil || before.SecretRef != entry.SecretRef:
		entry.Recipient = is
		return true, nil
	case before.Recipient == "": // of a version that kept none: what is there counts
		entry.Recipient = was
		return false, nil
	case is != was && before.Recipient == was:
		entry.Recipient = is
		return true, nil
	}
	entry.Recipient = before.Recipient
	return false, nil
}

func entryOf(spec *socialweb.InfraSpec, contract string) *socialweb.ContractSecret {
	for i := range spec.Secrets {
		if spec.Secrets[i].Contract == contract {
			return &spec.Secrets[i]
		}
	}
	return nil
}

// recipientOf the contract of that name; "": there is none.
func recipientOf(spec *socialweb.InfraSpec, contract string) string {
	for i := range spec.Contracts {
		if c := &spec.Contracts[i]; c.Name == contract {
			return (&v1alpha1.Contract{
				BidderDIDs: c.BidderDIDs, DenyBidderDIDs: c.DenyBidderDIDs, SSHAuthorizedKeys: c.SSHAuthorizedKeys,
				UserData: c.UserData, Policy: c.Policy, PolicyArgs: c.PolicyArgs, Image: c.Image,
			}).Recipient()
		}
	}
	return ""
}

package kubectlinfra

import (
	"context"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"

	objectorigin "socialweb.computer/infra-apiserver/internal/util/origin"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// guestRef refers to the guest of a deployment's contract or of a ComputeContract.
type guestRef interface {
	// String describes the contract in messages.
	String() string
	// computeContract returns the name of the ComputeContract that has or requests the guest.
	computeContract() (string, error)
	// over returns an error if the contract has ended.
	over() error
	// waitAdvice and replaceAdvice return instructions for error messages: how to wait for the
	// guest, and how to get another guest.
	waitAdvice() string
	replaceAdvice() string
}

// declaredGuest is the guest of a deployment's contract.
type declaredGuest struct {
	d        *deployment
	contract string
}

// String implements guestRef.
func (g declaredGuest) String() string                   { return "contract " + g.contract + " of " + g.d.plain() }
func (g declaredGuest) computeContract() (string, error) { return g.d.computeContract(g.contract) }
func (g declaredGuest) over() error                      { return g.d.over(g.contract) }

func (g declaredGuest) waitAdvice() string {
	return fmt.Sprintf("kubectl infra wait %s --for=contract/%s=Deployed", g.d.arg(), g.contract)
}

// rerunAdvice explains how to run an EphemeralInfra again after it has ended. Staging its contracts
// has no effect at that point.
const rerunAdvice = "delete the EphemeralInfra, and create it again"

func (g declaredGuest) replaceAdvice() string {
	if hasEnded(g.d) {
		return rerunAdvice
	}
	return fmt.Sprintf("kubectl infra stage %s %s, then request it", g.d.arg(), g.contract)
}

// directGuest is the guest of a ComputeContract, which may have no deployment.
type directGuest struct{ cc *v1alpha1.ComputeContract }

// String implements guestRef.
func (g directGuest) String() string                   { return target{computeContracts, g.cc.Name}.plain() }
func (g directGuest) computeContract() (string, error) { return g.cc.Name, nil }

func (g directGuest) over() error {
	s := &g.cc.Status
	if !s.Phase.Finished() {
		return nil
	}
	state := strings.TrimSuffix(string(s.Phase)+": "+printable.Line(s.Message), ": ")
	if c := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionDiverged); c != nil && c.Reason == objectorigin.ReasonRestored {
		return fmt.Errorf("%s is %s", g, state) // The message includes the remedy.
	}
	return fmt.Errorf("%s is %s; to get another guest: %s", g, state, g.replaceAdvice())
}

func (g directGuest) waitAdvice() string {
	return fmt.Sprintf("kubectl wait computecontract/%s --for=jsonpath={.status.phase}=Held", g.cc.Name)
}

func (g directGuest) replaceAdvice() string {
	if owner := v1alpha1.ControllerOf(g.cc); owner != nil {
		return fmt.Sprintf("kubectl infra stage %s/%s %s, then request it", strings.ToLower(owner.Kind), owner.Name, g.cc.Labels[v1alpha1.LabelContract])
	}
	return "delete the ComputeContract, and create it again"
}

// guest returns the guest that args refer to, and the client for ComputeContracts. args contains
// either a ComputeContract, or a deployment and a contract. The contract is optional if the
// deployment has only one.
func (f *factory) guest(ctx context.Context, args []string) (*client, guestRef, error) {
	t, err := f.target(args[0], infras, ephemeralInfras, computeContracts)
	if err != nil {
		return nil, nil, err
	}
	c, err := f.client()
	if err != nil {
		return nil, nil, err
	}
	contracts, err := f.contracts(c)
	if err != nil {
		return nil, nil, err
	}
	g, err := c.guest(ctx, contracts, t, args[1:]...)
	return contracts, g, err
}

// guest resolves a ComputeContract, or a deployment and at most one contract, to a guest. The
// contract is optional if the deployment has only one. contracts is the client for ComputeContracts.
func (c *client) guest(ctx context.Context, contracts *client, t target, contract ...string) (guestRef, error) {
	if t.kind == computeContracts {
		if len(contract) > 0 {
			return nil, fmt.Errorf("%s has only one guest: remove the argument %q, or put a command after --", t.plain(), contract[0])
		}
		cc, err := contracts.contract(ctx, t.name)
		return directGuest{cc}, err
	}
	d, err := c.deployment(ctx, t)
	if err != nil {
		return nil, err
	}
	if len(contract) > 0 {
		return declaredGuest{d, contract[0]}, nil
	}
	only, err := d.onlyContract()
	return declaredGuest{d, only}, err
}

// scpGuest converts the guest part of an scp argument to the arguments of `kubectl infra ssh`. The
// form cc/NAME usually means a ComputeContract. If a deployment named cc has a contract NAME, that
// contract takes precedence.
func (f *factory) scpGuest(ctx context.Context, guest string) ([]string, error) {
	at := strings.LastIndexByte(guest, '/')
	declared := []string{guest[:at], guest[at+1:]}
	if !computeContracts.called(declared[0]) {
		return declared, nil
	}
	c, t, err := f.open(declared[0])
	if err != nil {
		return nil, err
	}
	switch d, err := c.deployment(ctx, t); {
	case err == nil && slices.Contains(d.declared(), declared[1]):
		return declared, nil
	case err == nil, apierrors.IsNotFound(err), apierrors.IsForbidden(err):
		return []string{guest}, nil
	default:
		return nil, err
	}
}

package execution

import (
	"context"

	"k8s.io/apimachinery/pkg/runtime"
)

// PolicyFlag names the flag that Policy comes from.
const PolicyFlag = "--kcp-execute-dids"

// Policy is the server's own: whether the records of the account may run on the word of
// whoever the context's request is of. asked is false where such users are known: there
// the verb alone counts.
type Policy func(ctx context.Context, did string) (may, asked bool)

// policyDecision of the policy.
type policyDecision struct {
	may, asked bool
	did        string // "": not known yet
}

// policy asks for the account of obj. An account that isn't known has no grant, whatever
// it turns out to be. Its error is an API status.
func (g Gate) policy(ctx context.Context, obj runtime.Object) (policyDecision, error) {
	if g.Policy == nil {
		return policyDecision{}, nil
	}
	if _, asked := g.Policy(ctx, ""); !asked {
		return policyDecision{}, nil
	}
	did, err := g.Account(ctx, obj)
	if err != nil {
		return policyDecision{}, err
	}
	return g.Policy.of(ctx, did), nil
}

// of asks for one account.
func (p Policy) of(ctx context.Context, did string) policyDecision {
	if p == nil {
		return policyDecision{}
	}
	may, asked := p(ctx, did)
	return policyDecision{may && asked && did != "", asked, did}
}

// remedy says what is missing and begins the list of ways out.
func (a policyDecision) remedy() string {
	if a.did == "" {
		return "in a workspace this requires the server to list the account in " + PolicyFlag + "; the account is not known yet: first create an AtprotoRepo with spec.did"
	}
	return "in a workspace this requires the server to list the account " + a.did + " in " + PolicyFlag + ": ask the server's operator to add it"
}

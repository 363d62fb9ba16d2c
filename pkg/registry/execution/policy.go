package execution

import (
	"context"

	"k8s.io/apimachinery/pkg/runtime"
)

// PolicyFlag is the flag that configures the Policy.
const PolicyFlag = "--kcp-execute-dids"

// Policy is the server operator's allowlist of accounts. Its first result reports whether the
// client may run the contracts of the given account. Its second result reports whether the policy
// applies to the request. The policy applies only if the server cannot identify the user. An
// identified user needs the execute verb instead.
type Policy func(ctx context.Context, did string) (may, asked bool)

// policyDecision is the result of a Policy for one account.
type policyDecision struct {
	may, asked bool
	did        string // empty if the account is not known yet
}

// policy evaluates the Policy for the account that obj refers to. If that account's DID is not
// known yet, the decision never allows execution. The returned error is an API status error.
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
	return g.Policy.decide(ctx, did), nil
}

// decide evaluates the policy for one account.
func (p Policy) decide(ctx context.Context, did string) policyDecision {
	if p == nil {
		return policyDecision{}
	}
	may, asked := p(ctx, did)
	return policyDecision{may && asked && did != "", asked, did}
}

// remedy returns the part of an error message that explains what the policy requires and what the
// user should do first.
func (a policyDecision) remedy() string {
	if a.did == "" {
		return "in a workspace this requires the server to list the account in " + PolicyFlag + "; the account is not known yet: first create an AtprotoRepo with spec.did"
	}
	return "in a workspace this requires the server to list the account " + a.did + " in " + PolicyFlag + ": ask the server's operator to add it"
}

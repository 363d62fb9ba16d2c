package client

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Addressed returns the guest that a login or a request for the log means. While a contract has two guests,
// that is the new one as soon as it has taken over. For the log, it is also a new guest whose user data has
// failed. The second result says which guest was chosen, and is empty if the contract has only one. The
// receiver must be the client that serves ComputeContracts.
func (c *Client) Addressed(ctx context.Context, ref GuestRef, forLog bool) (GuestRef, string) {
	g, declared := ref.(DeclaredGuest)
	if !declared || len(g.Deployment.Status.Replacements) == 0 {
		return ref, ""
	}
	p, err := c.Pair(ctx, g)
	if err != nil || p.Next == nil || p.Current == nil { // The command itself reports what cannot be read.
		return ref, ""
	}
	hasTakenOver := compute.Role(p.Current) == v1alpha1.DataFenced && compute.Role(p.Next) != v1alpha1.DataStandby && compute.HasGuest(p.Next)
	hasFailed := compute.Condition(p.Next, v1alpha1.ConditionConfigured, metav1.ConditionFalse) != nil
	const text = "This is the %s guest of %s. The %s one is computecontract/%s."
	if hasTakenOver || forLog && hasFailed {
		return DirectGuest{p.Next}, fmt.Sprintf(text, "new", g, "old", p.Current.Name)
	}
	return ref, fmt.Sprintf(text, "old", g, "new", p.Next.Name)
}

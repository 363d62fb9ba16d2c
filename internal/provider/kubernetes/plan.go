package kubernetes

import (
	"encoding/json"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// maxPlan is the maximum size of a plan in bytes. The rest of the ledger must also fit in the 1 MiB
// of a ConfigMap.
const maxPlan = 960 << 10

// Plan implements provider.Provider.
func (p *Provider) Plan(d *provider.Deployment) (*provider.Plan, error) {
	if !slices.Contains(p.config.Tenants, d.Tenant) && !slices.Contains(p.config.Tenants, AnyTenant) {
		return nil, provider.Refuse(provider.CodeTenantRefused, fmt.Errorf("account %s is not allowed to run guests on this provider", d.Tenant))
	}
	for i := range d.Spec.Workloads {
		for _, s := range d.Spec.Workloads[i].SecretReferences {
			if s.Store != secretStore {
				return nil, provider.Refuse(provider.CodeSecretUnknown, fmt.Errorf("secret store %q: only %q is supported", s.Store, secretStore))
			}
			if errs := validation.IsDNS1123Subdomain(s.Name); len(errs) > 0 {
				return nil, provider.Refuse(provider.CodeSecretUnknown, fmt.Errorf("secret %q: invalid Secret name: %s", s.Name, errs[0]))
			}
		}
	}
	plan := provider.NewPlan(d)
	content, err := json.Marshal(plan)
	if err != nil {
		return nil, err
	}
	if len(content) > maxPlan {
		return nil, provider.Refuse(provider.CodeNoRoom, fmt.Errorf("the plan is %d bytes, but the limit for its ConfigMap is "+
			"%d: spread the guests over several deployments", len(content), maxPlan))
	}
	return plan, nil
}

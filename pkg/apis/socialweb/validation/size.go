package validation

import (
	"encoding/json"
	"fmt"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// wireContract is a contract with the JSON field names of the record. Encoding it gives the size
// that the contract has when it is sent to the PDS.
type wireContract struct {
	Name              string   `json:"name"`
	State             string   `json:"state"`
	VMName            string   `json:"vmName,omitempty"`
	BidderDIDs        []string `json:"bidderDids,omitempty"`
	DenyBidderDIDs    []string `json:"denyBidderDids,omitempty"`
	SSHAuthorizedKeys []string `json:"sshAuthorizedKeys,omitempty"`
	UserData          string   `json:"userData,omitempty"`
	Policy            string   `json:"policy,omitempty"`
	PolicyArgs        []string `json:"policyArgs,omitempty"`
	VMReadyTimeoutSec *int32   `json:"vmReadyTimeoutSec,omitempty"`
	Image             string   `json:"image,omitempty"`
	Architecture      string   `json:"architecture,omitempty"`
	Isolation         string   `json:"isolation,omitempty"`
	Replace           string   `json:"replace,omitempty"`
	Ports             []any    `json:"ports,omitempty"`
	PowerState        string   `json:"powerState,omitempty"`
	RestartToken      string   `json:"restartToken,omitempty"`
	OnPowerOff        string   `json:"onPowerOff,omitempty"`
	KeepSeconds       *int32   `json:"keepSeconds,omitempty"`

	Data *v1alpha1.ContractData `json:"data,omitempty"`
}

// wireContractStatus is a contract's status with the record's field names.
type wireContractStatus struct {
	Name    string `json:"name"`
	Phase   string `json:"phase"`
	Winner  string `json:"winner,omitempty"`
	Receipt string `json:"receipt,omitempty"`
	Message string `json:"message,omitempty"`
}

// wireChild is a collection's child with its JSON field names.
type wireChild struct {
	URI      string `json:"uri"`
	Name     string `json:"name,omitempty"`
	CID      string `json:"cid,omitempty"`
	BoundBy  string `json:"boundBy,omitempty"`
	Conflict string `json:"conflict,omitempty"`
}

// validateDeclarationSize limits the total size of the declaration. A record can be too large for
// its PDS even if every field is within its own limit.
func validateDeclarationSize(spec *socialweb.InfraSpec, path *field.Path) field.ErrorList {
	contracts := make([]wireContract, len(spec.Contracts))
	for i := range spec.Contracts {
		contracts[i] = wireOf(&spec.Contracts[i])
	}
	return validateSize(path, MaxDeclarationBytes, "the declaration",
		"split the deployment, or shorten userData, keys and lists", spec.Description, contracts)
}

// validateRequestSize applies the declaration's size limit to the spec of a ComputeContract.
func validateRequestSize(c *socialweb.Contract, path *field.Path) field.ErrorList {
	return validateSize(path, MaxDeclarationBytes, "the request", "shorten userData, keys and lists", wireOf(c))
}

func wireOf(c *socialweb.Contract) wireContract {
	ports := make([]any, len(c.Ports))
	for i, p := range c.Ports {
		ports[i] = p
	}
	return wireContract{
		Name: c.Name, State: string(c.State), VMName: c.VMName,
		BidderDIDs: c.BidderDIDs, DenyBidderDIDs: c.DenyBidderDIDs,
		SSHAuthorizedKeys: c.SSHAuthorizedKeys, UserData: c.UserData,
		Policy: c.Policy, PolicyArgs: c.PolicyArgs, VMReadyTimeoutSec: c.VMReadyTimeoutSec, Image: c.Image, Replace: string(c.Replace), Ports: ports,
		PowerState: string(c.PowerState), RestartToken: c.RestartToken, OnPowerOff: string(c.OnPowerOff), KeepSeconds: c.KeepSeconds,
		Architecture: c.Architecture, Isolation: c.Isolation, Data: (*v1alpha1.ContractData)(c.Data),
	}
}

// validateStatusSize limits the total size of status.contracts.
func validateStatusSize(contracts []socialweb.ContractStatus, path *field.Path) field.ErrorList {
	wire := make([]wireContractStatus, len(contracts))
	for i, c := range contracts {
		wire[i] = wireContractStatus{
			Name: c.Name, Phase: string(c.Phase), Winner: c.Winner, Receipt: c.Receipt, Message: c.Message,
		}
	}
	return validateSize(path, MaxStatusBytes, "the status", "shorten the messages", wire)
}

// validateChildrenSize limits the total size of status.children. Even a list within spec.maxItems
// could exceed etcd's request limit.
func validateChildrenSize(children []socialweb.CollectionChild, path *field.Path) field.ErrorList {
	wire := make([]wireChild, len(children))
	for i, c := range children {
		wire[i] = wireChild{URI: c.URI, Name: c.Name, CID: c.CID, BoundBy: c.BoundBy, Conflict: string(c.Conflict)}
	}
	return validateSize(path, MaxChildrenBytes, "the list", "list fewer children; status.items reports the total", wire)
}

// validateSize checks that the total size of the parts, encoded as JSON, is within the limit. It
// counts the characters <, > and & in their escaped form, because that is the longest encoding that
// Go writes.
func validateSize(path *field.Path, limit int, what, remedy string, parts ...any) field.ErrorList {
	size := 0
	for _, part := range parts {
		raw, err := json.Marshal(part)
		if err != nil {
			return field.ErrorList{field.InternalError(path, err)}
		}
		size += len(raw)
	}
	if size <= limit {
		return nil
	}
	return field.ErrorList{field.Invalid(path, fmt.Sprintf("(%d bytes)", size),
		fmt.Sprintf("%s is %d bytes of JSON, but at most %d are allowed: %s", what, size, limit, remedy))}
}

package recovery

import (
	"context"
	"encoding/json"

	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Subresources of an AtprotoRepo. Each is authorized separately.
const (
	// SubresourceEvidence answers a [Query] with [Evidence].
	SubresourceEvidence = "evidence"
	// SubresourceGuests returns a [GuestList]. If the request has the parameter "kept", the list
	// contains kept disks instead of guests. With the parameter "history", it contains all rentals.
	SubresourceGuests = "guests"
	// SubresourceTakeover moves the executor claim to the AtprotoRepo.
	SubresourceTakeover = "takeover"
	// SubresourceAdopt carries out an [AdoptRequest].
	SubresourceAdopt = "adopt"
	// SubresourceUndelete is like SubresourceAdopt, but only returns a kept disk to the contract that its
	// tombstone names.
	SubresourceUndelete = "undelete"
	// SubresourceRelease carries out a [ReleaseRequest].
	SubresourceRelease = "release"
)

// SubresourceKey answers a [KeyRequest] with a [KeyResponse]. It is a subresource of the
// ComputeContract named [AllContracts].
const SubresourceKey = "recoverykey"

// AllContracts is the placeholder name in a request that applies to all ComputeContracts.
const AllContracts = "-"

// GuestList contains the live awards of an account, or its kept disks.
type GuestList struct {
	Guests  []Guest    `json:"guests"`
	Kept    []KeptDisk `json:"kept,omitzero"`
	History []Rental   `json:"history,omitzero"`
}

// AdoptRequest binds an orphan or a kept disk to a contract of a deployment.
type AdoptRequest struct {
	Award    string `json:"award"`
	Kind     string `json:"kind"`
	Name     string `json:"name"`
	Contract string `json:"contract"`
	// Undelete means that the award belongs to an ended guest whose disk is kept.
	Undelete bool `json:"undelete,omitempty"`
	// DryRun only checks that the disk can be undeleted. The deployment and the contract need not exist.
	DryRun bool `json:"dryRun,omitempty"`
}

// AdoptResponse is the result of an [AdoptRequest].
type AdoptResponse struct {
	// ComputeContract is the name of the object that was created.
	ComputeContract string `json:"computeContract,omitempty"`
	// Manifest is the Infra in the award's tombstone. Only SubresourceUndelete returns it.
	Manifest *v1alpha1.Infra `json:"manifest,omitempty"`
}

// ReleaseRequest releases an orphan.
type ReleaseRequest struct {
	Award string `json:"award"`
}

// KeyRequest adds keys to the server's key ring. A request without keys exports the ring.
type KeyRequest struct {
	Import [][]byte `json:"import,omitempty"`
	// Check asks only for KeyResponse.NeverExported.
	Check bool `json:"check,omitempty"`
	// Use makes one of the imported keys the key of new guests and repositories. Only the first such request has an
	// effect, and none has behind kcp.
	Use []byte `json:"use,omitempty"`
	// UseOwn selects the server's own key instead, which no later request changes.
	UseOwn bool `json:"useOwn,omitempty"`
	// Saved means that no guest or repository needs other keys than the imported ones. It ends NeverExported.
	Saved bool `json:"saved,omitempty"`
}

// KeyResponse contains the exported keys, or the number of imported keys that were new.
type KeyResponse struct {
	Keys  [][]byte `json:"keys,omitempty"`
	Added int      `json:"added,omitempty"`
	// NeverExported is true if the server uses a key that the user may not have. It is false for a key of an earlier release.
	NeverExported bool `json:"neverExported,omitempty"`
}

// Client calls the recovery subresources of one workspace.
type Client struct{ API rest.Interface }

// Evidence returns the evidence of earlier requests in an AtprotoRepo's repository.
func (c Client) Evidence(ctx context.Context, repo string, q Query) (*Evidence, error) {
	evidence := &Evidence{}
	if err := call(ctx, c.post(repo, SubresourceEvidence).MaxRetries(0), q, evidence); err != nil {
		return nil, err
	}
	return evidence, nil
}

// Guests lists the live awards of an AtprotoRepo's account.
func (c Client) Guests(ctx context.Context, repo string) ([]Guest, error) {
	var list GuestList
	err := call(ctx, c.API.Get().Resource("atprotorepos").Name(repo).SubResource(SubresourceGuests), nil, &list)
	return list.Guests, err
}

// TakeOver makes an AtprotoRepo the executor of its account.
func (c Client) TakeOver(ctx context.Context, repo string) error {
	return call(ctx, c.post(repo, SubresourceTakeover), nil, nil)
}

// Adopt binds an orphan to a contract.
func (c Client) Adopt(ctx context.Context, repo string, request AdoptRequest) error {
	return call(ctx, c.post(repo, SubresourceAdopt), request, nil)
}

// KeptDisks lists the kept disks of an AtprotoRepo's account. See [Account.KeptDisks].
func (c Client) KeptDisks(ctx context.Context, repo, award string) ([]KeptDisk, error) {
	var list GuestList
	err := call(ctx, c.API.Get().Resource("atprotorepos").Name(repo).SubResource(SubresourceGuests).Param("kept", "true").Param("award", award), nil, &list)
	return list.Kept, err
}

// Undelete binds a kept disk to a contract, through SubresourceUndelete or SubresourceAdopt.
func (c Client) Undelete(ctx context.Context, repo, subresource string, request AdoptRequest) (response AdoptResponse, err error) {
	request.Undelete = true
	err = call(ctx, c.post(repo, subresource), request, &response)
	return response, err
}

// Release releases an orphan.
func (c Client) Release(ctx context.Context, repo, award string) error {
	return call(ctx, c.post(repo, SubresourceRelease), ReleaseRequest{Award: award}, nil)
}

// Keys exports the server's key ring, or adds keys to it.
func (c Client) Keys(ctx context.Context, request KeyRequest) (KeyResponse, error) {
	var response KeyResponse
	// Disable logging, because client-go would log the keys in the request and response bodies at
	// high verbosity.
	ctx = klog.NewContext(ctx, klog.Logger{})
	err := call(ctx, c.API.Post().Resource("computecontracts").Name(AllContracts).SubResource(SubresourceKey), request, &response)
	return response, err
}

func (c Client) post(repo, subresource string) *rest.Request {
	return c.API.Post().Resource("atprotorepos").Name(repo).SubResource(subresource)
}

func call(ctx context.Context, request *rest.Request, in, out any) error {
	if in != nil {
		body, err := json.Marshal(in)
		if err != nil {
			return err
		}
		request.SetHeader("Content-Type", "application/json").Body(body)
	}
	result := request.Do(ctx)
	if err := result.Error(); err != nil || out == nil {
		return err
	}
	body, _ := result.Raw() // Its error was checked above.
	return json.Unmarshal(body, out)
}

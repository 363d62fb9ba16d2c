package recovery

import (
	"context"
	"encoding/json"

	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"
)

// Subresources of an AtprotoRepo. Each is authorized separately.
const (
	// SubresourceEvidence answers a [Query] with [Evidence].
	SubresourceEvidence = "evidence"
	// SubresourceGuests returns a [GuestList].
	SubresourceGuests = "guests"
	// SubresourceTakeover moves the executor claim to the AtprotoRepo.
	SubresourceTakeover = "takeover"
	// SubresourceAdopt carries out an [AdoptRequest].
	SubresourceAdopt = "adopt"
	// SubresourceRelease carries out a [ReleaseRequest].
	SubresourceRelease = "release"
)

// SubresourceKey answers a [KeyRequest] with a [KeyResponse]. It is a subresource of the
// ComputeContract named [AllContracts].
const SubresourceKey = "recoverykey"

// AllContracts takes the place of a name in a request that concerns all ComputeContracts.
const AllContracts = "-"

// GuestList contains the live awards of an account.
type GuestList struct {
	Guests []Guest `json:"guests"`
}

// AdoptRequest binds an orphan to a contract of a deployment.
type AdoptRequest struct {
	Award    string `json:"award"`
	Kind     string `json:"kind"`
	Name     string `json:"name"`
	Contract string `json:"contract"`
}

// ReleaseRequest releases an orphan.
type ReleaseRequest struct {
	Award string `json:"award"`
}

// KeyRequest adds keys to the server's key ring. A request without keys exports the ring.
type KeyRequest struct {
	Import [][]byte `json:"import,omitempty"`
}

// KeyResponse contains the exported keys, or the number of imported keys that were new.
type KeyResponse struct {
	Keys  [][]byte `json:"keys,omitempty"`
	Added int      `json:"added,omitempty"`
}

// Client calls the recovery subresources of one workspace.
type Client struct{ API rest.Interface }

// Evidence returns what the repository of an AtprotoRepo says about earlier requests.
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

// Release releases an orphan.
func (c Client) Release(ctx context.Context, repo, award string) error {
	return call(ctx, c.post(repo, SubresourceRelease), ReleaseRequest{Award: award}, nil)
}

// Keys exports the server's key ring, or adds keys to it.
func (c Client) Keys(ctx context.Context, request KeyRequest) (KeyResponse, error) {
	var response KeyResponse
	// client-go logs bodies at high verbosity.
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

package client

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// storedLogTimeout limits a wait that starts when the guest disconnects. The client waits until the
// ComputeContract's status shows that the user data has finished running.
const storedLogTimeout = 5 * time.Second

// LogInGuest reports whether the log of the user data is available only in the guest. The requester
// stores a copy of the log after the user data has finished running.
func LogInGuest(cc *v1alpha1.ComputeContract) bool {
	c := meta.FindStatusCondition(cc.Status.Conditions, v1alpha1.ConditionConfigured)
	return cc.Status.Phase == v1alpha1.ComputeHeld && (c == nil || c.Reason == v1alpha1.ReasonUserDataRuns)
}

// NeverHeldError returns an error that explains why a contract has no log to follow: this
// installation never had a guest for the contract.
func NeverHeldError(g GuestRef) error {
	var elsewhere error
	if declared, ok := g.(DeclaredGuest); ok {
		elsewhere = declared.Deployment.managedElsewhere()
	}
	return cmp.Or(elsewhere, g.endedError(), fmt.Errorf("the request for %s was canceled before it had a guest", g))
}

// StoredLog opens the log that the requester has stored for a ComputeContract. The caller must
// close it.
func (c *Client) StoredLog(ctx context.Context, name string) (io.ReadCloser, error) {
	return c.logRequest(name).Stream(ctx)
}

// AwaitStoredLog waits briefly until the log of a ComputeContract is stored, and returns the log.
func (c *Client) AwaitStoredLog(ctx context.Context, name string) ([]byte, error) {
	err := wait.PollUntilContextTimeout(ctx, contractPollInterval, storedLogTimeout, true, func(ctx context.Context) (bool, error) {
		cc, err := c.ComputeContract(ctx, name)
		return err == nil && !LogInGuest(cc), err
	})
	if err != nil {
		return nil, err
	}
	return c.logRequest(name).DoRaw(ctx)
}

func (c *Client) logRequest(name string) *rest.Request {
	return c.API.RESTClient().Get().Resource("computecontracts").Name(name).SubResource("log")
}

package guestaccess

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/util/printable"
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
func NeverHeldError(g client.GuestRef) error {
	var elsewhere error
	if declared, ok := g.(client.DeclaredGuest); ok {
		elsewhere = declared.Deployment.ManagedElsewhere()
	}
	return cmp.Or(elsewhere, g.EndedError(), fmt.Errorf("the request for %s was canceled before it had a guest", g))
}

// StoredLog returns the log that the requester has stored for a guest.
func StoredLog(ctx context.Context, c *client.Client, g client.GuestRef) (log []byte, err error) {
	err = onGuest(g, func(resource, name, contract string) (err error) {
		log, err = readLog(ctx, c, resource, name, contract)
		return err
	})
	return log, err
}

// AwaitStoredLog waits at most for the timeout until the log of a ComputeContract is stored, and returns the log.
func AwaitStoredLog(ctx context.Context, c *client.Client, name string, timeout time.Duration) ([]byte, error) {
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := client.Poll(waiting, client.ContractPollInterval, func(ctx context.Context) (bool, error) {
		cc, err := c.ComputeContract(ctx, name)
		return err == nil && !LogInGuest(cc), err
	})
	if err != nil {
		return nil, err
	}
	return readLog(ctx, c, client.ComputeContracts.Resource, name, "")
}

func readLog(ctx context.Context, c *client.Client, resource, name, contract string) ([]byte, error) {
	request := c.API.RESTClient().Get().Resource(resource).Name(name).SubResource("log")
	if contract != "" {
		request.Param("contract", contract)
	}
	result := request.Do(ctx)
	log, _ := result.Raw() // Unlike this error, the next one has the server's message.
	return log, result.Error()
}

// CheckLog returns an error if the log is only in a guest that is stopped.
func CheckLog(cc *v1alpha1.ComputeContract) error {
	if stopped := client.StoppedError(cc); stopped != nil && LogInGuest(cc) {
		return fmt.Errorf("the user data has not finished, so its log is only in the guest: %w", stopped)
	}
	return nil
}

// LogLost reports whether an empty stored log is missing rather than empty. The requester stores the log before it
// reports the result of the user data, and a guest that powers itself off waits only briefly for that.
func LogLost(cc *v1alpha1.ComputeContract) bool {
	c := meta.FindStatusCondition(cc.Status.Conditions, v1alpha1.ConditionConfigured)
	ended := cc.Status.HeldAt != nil && cc.Status.Phase != v1alpha1.ComputeHeld
	return ended && cc.Spec.UserData != "" && (c == nil || c.Status == metav1.ConditionUnknown)
}

// NoLog explains why a stored log is empty.
func NoLog(cc *v1alpha1.ComputeContract) string {
	if LogLost(cc) {
		return fmt.Sprintf("No log: the guest of ComputeContract %s ended before the controller could store its log, so any output of its user data is missing", cc.Name)
	}
	if cc.Status.HeldAt == nil && cc.Status.Phase == v1alpha1.ComputeFailed {
		return fmt.Sprintf("No log: ComputeContract %s failed before it had a guest: %s", cc.Name, printable.Line(cc.Status.Message))
	}
	return fmt.Sprintf("No log: the guest has no user data, or it has produced no output yet. ComputeContract %s is %s", cc.Name, cc.Status.Phase)
}

// CopyLiveLog copies a log from a guest with the function "live", which reports whether it has lost
// its connection. A job's guest can power off before or during the connection. In that case,
// CopyLiveLog reads the remaining output from the log that is stored for the named ComputeContract.
func CopyLiveLog(ctx context.Context, c *client.Client, name string, w io.Writer, live func(io.Writer) (lost bool, err error)) error {
	printed := &prefix{}
	lost, failure := live(io.MultiWriter(w, printed))
	if !lost {
		return failure
	}
	stored, err := AwaitStoredLog(ctx, c, name, storedLogTimeout)
	remainder, ok := bytes.CutPrefix(stored, printed.bytes)
	if err != nil || !ok || len(stored) == 0 {
		return failure
	}
	_, err = w.Write(remainder)
	return err
}

// maxStoredLog is the API server's limit for a stored log, in bytes.
const maxStoredLog = 1 << 20

// prefix is a writer that keeps the first maxStoredLog+1 bytes of a stream. The extra byte makes a
// comparison with the stored log fail if the stream was too long for a stored log.
type prefix struct{ bytes []byte }

// Write implements io.Writer.
func (p *prefix) Write(b []byte) (int, error) {
	p.bytes = append(p.bytes, b[:min(len(b), maxStoredLog+1-len(p.bytes))]...)
	return len(b), nil
}

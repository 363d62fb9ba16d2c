package kubectlinfra

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestaccess"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/printable"
)

const (
	// failureLogLines is how many lines of the log accompany a failure.
	failureLogLines = 20
	// failureLogTimeout limits the time for reading them.
	failureLogTimeout = 30 * time.Second
)

// waitForOutcome implements `kubectl infra wait` without --for.
func (f *factory) waitForOutcome(ctx context.Context, s Streams, c *client.Client, r client.Reference, timeout time.Duration) error {
	d, err := c.FindDeclared(ctx, r)
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	final, err := c.AwaitOutcome(waiting, d, func(message string) { fmt.Fprintf(s.Out, "Waiting for %s: %s\n", d.Arg(), message) })
	late, timedOut := errors.AsType[*client.TimeoutError](err)
	failure, failed := errors.AsType[*client.OutcomeError](err)
	switch {
	case failed:
		f.printEndOfLog(ctx, s, c, client.DeclaredGuest{Deployment: failure.Deployment, Contract: failure.Contract()})
		return err
	case err != nil && ctx.Err() != nil:
		return &exit{code: 1} // interrupted by the user
	case timedOut:
		return fmt.Errorf("timed out waiting for %s: %s", d.Arg(), late.Last)
	case err != nil:
		return err
	}
	result := "is ready"
	if model.Outcome(final.Status.Conditions) != nil {
		result = "has succeeded"
	}
	_, err = fmt.Fprintf(s.Out, "%s %s\n", d.Arg(), result)
	return err
}

// printEndOfLog prints the last lines of a guest's stored log, or says that the log is lost. The failure is reported in any case.
func (f *factory) printEndOfLog(ctx context.Context, s Streams, c *client.Client, declared client.DeclaredGuest) {
	contracts, err := f.contracts(c)
	if err != nil || declared.Contract == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, failureLogTimeout)
	defer cancel()
	g, _ := contracts.Addressed(ctx, declared, true)
	name, err := g.ComputeContractName()
	if err != nil {
		return
	}
	if view.HasEnded(declared.Deployment) {
		_, _ = guestaccess.AwaitStoredLog(ctx, contracts, name, failureLogTimeout/2) // The log of an interrupted job is stored at its release.
	}
	log, err := guestaccess.StoredLog(ctx, contracts, g)
	if err != nil {
		return
	}
	if len(bytes.TrimSpace(log)) == 0 {
		if cc, err := contracts.ComputeContract(ctx, name); err == nil && guestaccess.LogLost(cc) {
			fmt.Fprintln(s.Err, guestaccess.NoLog(cc))
		}
		return
	}
	lines := bytes.Split(bytes.TrimRight(log, "\r\n"), []byte("\n"))
	fmt.Fprintf(s.Err, "The log of contract %s ends with:\n", declared.Contract)
	for _, line := range lines[max(0, len(lines)-failureLogLines):] {
		fmt.Fprintf(s.Err, "  | %s\n", printable.Line(string(line)))
	}
}

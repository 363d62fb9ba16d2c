package client

import (
	"context"
	"fmt"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// DataOptions contains the options that the operations on a guest's data share.
type DataOptions struct {
	// IgnoreChecks ends the wait for a new guest as soon as it has taken over.
	IgnoreChecks bool
	// Contracts is the client for the cluster that serves ComputeContracts.
	Contracts *Client
	// DryRun is "client" or "server" for a dry run, as in kubectl. Any other value saves the change.
	DryRun       string
	FieldManager string
	// If Wait is true, the operation returns only after the controllers have completed it.
	Wait bool
	// Confirm receives the consequences of a change before the change is made. An error cancels the change.
	Confirm func(ctx context.Context, consequences string) error
	// Warn receives warnings, and Report receives the progress. None of the functions may be nil.
	Warn   func(message string)
	Report func(Progress)
	// StopFirst lets a move end the old guest before the new one works. Force lets a rollback or an abort
	// continue although the other guest may still serve, or has writes that nothing keeps.
	StopFirst, Force bool
	// DropDamaged lets a backup delete the earlier backups that lack data.
	DropDamaged bool
	// Ask offers a step that the user has not requested. It is nil if nobody can answer.
	Ask func(consequences string) bool
}

// Quiet returns options with which AwaitEntry reports nothing.
func Quiet() *DataOptions { return &DataOptions{Report: func(Progress) {}} }

// IsDryRun reports whether the operation must change nothing.
func (o *DataOptions) IsDryRun() bool { return o.DryRun == "client" || o.DryRun == "server" }

// ConfirmChange calls Confirm unless the operation is a dry run.
func (o *DataOptions) ConfirmChange(ctx context.Context, format string, args ...any) error {
	if o.IsDryRun() {
		return nil
	}
	return o.Confirm(ctx, fmt.Sprintf(format, args...))
}

// Instruct sets an annotation that instructs the controllers. An empty value removes the annotation.
// A dry run sends nothing.
func (o *DataOptions) Instruct(ctx context.Context, cc *v1alpha1.ComputeContract, annotation, value string) error {
	if o.IsDryRun() {
		return nil
	}
	return o.Contracts.Recovery().Instruct(ctx, cc.Name, annotation, value)
}

// DataResult is the outcome of a move or a restore.
type DataResult struct {
	// Deployment includes the edit, even after a dry run.
	Deployment *Deployment
	// Changed is true if the contract required an edit. Completed is true if the guest has the requested state.
	Changed, Completed bool
}

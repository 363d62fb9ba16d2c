package lifecycle

import (
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Verdict is the result of Gate.
type Verdict struct {
	// Allowed is true if the deployment may request guests.
	Allowed bool
	// Reason and Message explain why the deployment may not request guests.
	Reason, Message string
	// Claimed is true if the installation must also be the account's executor to request a guest.
	Claimed bool
	// Pending is true if the AtprotoRepo asks for write access that has not been confirmed yet.
	Pending bool
}

// Collection holds the fields of an InfraCollection or EphemeralInfraCollection that affect execution.
type Collection struct {
	// Name is the name of the collection.
	Name string
	// Repo is the AtprotoRepo whose records the collection serves. It is empty if the collection
	// does not exist.
	Repo string
	// Execution is spec.execution.
	Execution v1alpha1.ExecutionPolicy
	// Granted is status.executeGranted.
	Granted bool
}

// Gate decides whether a deployment may request guests. The arguments repo and collection may be
// nil.
//
// The account that owns a record controls the spec, but this installation pays for the guests. A
// deployment with a record therefore needs permission to run. It has that permission if the
// installation can write the repository, or if an authorized user has allowed execution. A
// deployment without a record needs no such permission. If a workspace is gone, none of its
// deployments may request guests.
//
// A collection's policy applies only to the collection's own repository, because a deployment's
// editor can name any collection. If the collection is missing, execution is blocked. The
// collection may just not be in the cache yet, and its policy may be ObserveOnly.
func Gate(d *Deployment, w Workspace, repo *v1alpha1.AtprotoRepo, collection *Collection) Verdict {
	if d.workspaceGone(w) {
		return Verdict{Reason: v1alpha1.ReasonWorkspaceGone, Message: messageGone}
	}
	if d.Spec.Record == nil {
		return Verdict{Allowed: true}
	}
	if repo == nil {
		return Verdict{Reason: "RepoMissing", Message: fmt.Sprintf("there is no AtprotoRepo %s, so its execution policy is unknown", d.Spec.Record.RepoRef.Name)}
	}
	if collection != nil && collection.Repo == "" {
		return Verdict{Reason: "CollectionMissing", Message: fmt.Sprintf("there is no collection %s (named by label %s), so its execution policy is unknown", collection.Name, v1alpha1.LabelCollection)}
	}
	who, execution, granted := "AtprotoRepo "+repo.Name, repo.Spec.Execution, repo.Status.ExecuteGranted
	if collection != nil && collection.Repo == repo.Name && collection.Execution != "" {
		who, execution, granted = "the collection "+collection.Name, collection.Execution, collection.Granted
	}
	switch {
	case repo.Status.Access == v1alpha1.AccessReadWrite && meta.IsStatusConditionFalse(repo.Status.Conditions, v1alpha1.ConditionExecutor):
		return otherExecutor(repo.Name)
	case execution == v1alpha1.ExecutionObserveOnly:
		return Verdict{Reason: "ObserveOnly", Message: who + " has execution ObserveOnly"}
	case repo.Status.Access == v1alpha1.AccessReadWrite:
		return Verdict{Allowed: true, Claimed: true}
	case execution == v1alpha1.ExecutionFollow && granted:
		return Verdict{Allowed: true}
	case execution == v1alpha1.ExecutionFollow:
		return Verdict{Reason: "NotGranted", Message: who + " has execution Follow, but the user who set it lacks the verb execute: " +
			"as a user with that verb, set spec.execution to ObserveOnly and then to Follow"}
	}
	pending := repo.Spec.Access == v1alpha1.AccessReadWrite
	return Verdict{Reason: "NotWritable", Pending: pending, Message: fmt.Sprintf("AtprotoRepo %s is not writable: its records run only with execution Follow, which requires the verb execute", repo.Name)}
}

package recoveryapi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/computecontract"
)

// backupKeys returns the default passwords of the workspace's backups, one for each recovery key.
func (s *Server) backupKeys(ctx context.Context, name string, _ none) (any, error) {
	if name != recovery.AllContracts {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("name %q: the default backup password applies to all ComputeContracts, use %q", name, recovery.AllContracts))
	}
	keys, err := s.Secrets.Ring(ctx, computecontract.AuthoritySecret)
	response := recovery.BackupKeyResponse{Passwords: make([]string, len(keys))}
	if err == nil && workspaceOf(ctx) == workspaces.Default {
		response.NeverExported, err = s.Secrets.NeverExported(ctx, computecontract.AuthoritySecret)
	}
	if err != nil {
		return nil, apierrors.NewServiceUnavailable("failed to read the recovery keys: " + err.Error())
	}
	for i, key := range keys {
		if response.Passwords[i], err = recovery.BackupPassword(key, workspaceOf(ctx)); err != nil {
			return nil, err
		}
	}
	return response, nil
}

// instructions lists the annotations that the backup subresource can set.
var instructions = []string{
	v1alpha1.AnnotationBackup, v1alpha1.AnnotationClaimBackups, v1alpha1.AnnotationSkipFinalBackup, v1alpha1.AnnotationAbortMove,
	v1alpha1.AnnotationAbortedMove, v1alpha1.AnnotationStopFirst, v1alpha1.AnnotationForceMove, v1alpha1.AnnotationSkipStopBackup,
	v1alpha1.AnnotationReadSecret, model.AnnotationAcceptAddress, model.AnnotationCheckNow, model.AnnotationDropDamagedBackups, v1alpha1.AnnotationDismissedLosses,
}

// instruct sets one of those annotations on a ComputeContract.
func (s *Server) instruct(ctx context.Context, name string, instruction recovery.Instruction) (any, error) {
	if !slices.Contains(instructions, instruction.Annotation) {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("annotation %.100q: must be one of %s", instruction.Annotation, strings.Join(instructions, ", ")))
	}
	if len(instruction.Value) > v1alpha1.MaxBackupTokenBytes {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("value has %d bytes: use at most %d", len(instruction.Value), v1alpha1.MaxBackupTokenBytes))
	}
	client, err := s.Client(workspaceOf(ctx))
	if err != nil {
		return nil, err
	}
	patch, err := instruction.Patch()
	if err != nil {
		return nil, err
	}
	_, err = client.ComputeContracts().Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
	return none{}, err
}

// setData gives an adopted or undeleted guest its contract's approved data, so that even an
// immediate release takes a final backup. Pruning stays paused until the deployment controller has
// checked for a hold.
func setData(spec *v1alpha1.ComputeContractSpec, d *lifecycle.Deployment, contract string) {
	entry := d.Spec.BackupOf(contract)
	i := slices.IndexFunc(d.Spec.Contracts, func(c v1alpha1.Contract) bool { return c.Name == contract })
	if entry == nil || i < 0 || d.Spec.Contracts[i].Data == nil || entry.Recipient != d.Spec.Contracts[i].BackupRecipient() {
		return
	}
	spec.Data, spec.DataRole = d.Spec.Contracts[i].Data.DeepCopy(), v1alpha1.DataActive
	spec.Prepare = spec.Data.Prepare // It does not run, because the guest has its own data.
	spec.Backup = &v1alpha1.BackupLocation{Repository: v1alpha1.BackupRepository(d.Name, contract), SecretRef: entry.SecretRef.DeepCopy(), Paused: true}
	for _, known := range d.Status.Data {
		if known.Contract != contract {
			continue
		}
		spec.Backup.FromApplied = spec.Data.From != "" && spec.Data.RestoreKey() == known.AppliedFrom
		if len(known.Backups) > 0 {
			spec.Backup.Latest = known.Backups[0].ID
		}
	}
}

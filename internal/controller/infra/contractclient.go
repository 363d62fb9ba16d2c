package infra

import (
	"context"
	"encoding/json"
	"maps"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/jsonmergepatch"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Contract implements API.
func (c *apiClient) Contract(ctx context.Context, workspace, name string) (*v1alpha1.ComputeContract, error) {
	client, err := c.contracts.Socialweb(workspace)
	if err != nil {
		return nil, err
	}
	return client.ComputeContracts().Get(ctx, name, metav1.GetOptions{})
}

// elsewhere reports whether the contracts and the deployments are on different servers.
func (c *apiClient) elsewhere() bool { return c.contracts != c.deployments }

// Disown implements API. Earlier versions set an owner reference even if the owner was on another
// server. The garbage collector of the ComputeContract's server could fail to find that owner, and
// would then delete the ComputeContract.
func (c *apiClient) Disown(ctx context.Context, cc *v1alpha1.ComputeContract) (bool, error) {
	ref := metav1.GetControllerOfNoCopy(cc)
	if !c.elsewhere() || ref == nil || lifecycle.OwnerOf(cc) == nil {
		return false, nil
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{
		"uid": cc.UID, "resourceVersion": cc.ResourceVersion, "ownerReferences": nil, "annotations": lifecycle.OwnerAnnotation(ref.Kind, ref.Name, ref.UID),
	}})
	if err != nil {
		return false, err
	}
	client, err := c.contracts.Socialweb(framework.WorkspaceOf(cc))
	if err != nil {
		return false, err
	}
	_, err = client.ComputeContracts().Patch(ctx, cc.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: fieldManager})
	return err == nil, err
}

// ContractsOf implements API.
func (c *apiClient) ContractsOf(ctx context.Context, d *lifecycle.Deployment) ([]*v1alpha1.ComputeContract, error) {
	client, err := c.contracts.Socialweb(framework.WorkspaceOf(d))
	if err != nil {
		return nil, err
	}
	list, err := client.ComputeContracts().List(ctx, metav1.ListOptions{LabelSelector: labels.SelectorFromSet(lifecycle.Labels(d)).String()})
	if err != nil {
		return nil, err
	}
	out := make([]*v1alpha1.ComputeContract, 0, len(list.Items))
	for i := range list.Items {
		out = append(out, &list.Items[i])
	}
	return out, nil
}

// Create implements API.
func (c *apiClient) Create(ctx context.Context, d *lifecycle.Deployment, a *lifecycle.Action) error {
	client, err := c.contracts.Socialweb(framework.WorkspaceOf(d))
	if err != nil {
		return err
	}
	contract, err := lifecycle.ApplyConfiguration(d, a, c.elsewhere())
	if err != nil {
		return err
	}
	_, err = client.ComputeContracts().Apply(ctx, contract, metav1.ApplyOptions{FieldManager: lifecycle.FieldManager(d.UID)})
	return err
}

// Release implements API by patching a single field. It avoids server-side apply for two reasons.
// An apply would have to repeat all managed fields. Also, an earlier apply without spec.release
// could arrive late and remove the field, which would undo the release.
func (c *apiClient) Release(ctx context.Context, workspace, name string, uid types.UID) error {
	p := metaPatch{Spec: map[string]any{"release": true}}
	p.Metadata.UID = uid
	return c.patch(ctx, workspace, name, &p)
}

// SetPower implements API. The patch removes fields that have their default value.
func (c *apiClient) SetPower(ctx context.Context, workspace, name string, uid types.UID, power v1alpha1.AwardPower) error {
	p := metaPatch{Spec: map[string]any{}}
	p.Metadata.UID = uid
	for field, value := range map[string]string{"powerState": string(power.PowerState), "restartToken": power.RestartToken, "onPowerOff": string(power.OnPowerOff)} {
		if p.Spec[field] = value; value == "" {
			p.Spec[field] = nil
		}
	}
	return c.patch(ctx, workspace, name, &p)
}

// SetBaseline implements API.
func (c *apiClient) SetBaseline(ctx context.Context, workspace, name string, uid types.UID, baseline string) error {
	var p metaPatch
	p.Metadata.UID, p.Metadata.Annotations = uid, map[string]string{v1alpha1.AnnotationBaseline: baseline}
	return c.patch(ctx, workspace, name, &p)
}

// SetData implements API.
func (c *apiClient) SetData(ctx context.Context, seen, edited *v1alpha1.ComputeContract) error {
	patch, err := dataPatch(seen, edited)
	if err != nil {
		return err
	}
	client, err := c.contracts.Socialweb(framework.WorkspaceOf(seen))
	if err != nil {
		return err
	}
	_, err = client.ComputeContracts().Patch(ctx, seen.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: fieldManager})
	return err
}

// dataPatch returns the merge patch for SetData. Only the target has a UID and a resourceVersion, so
// the patch contains both as preconditions.
func dataPatch(seen, edited *v1alpha1.ComputeContract) ([]byte, error) {
	// An empty map is kept, because null would remove the annotations that the cache has dropped.
	encode := func(cc *v1alpha1.ComputeContract, metadata map[string]any) ([]byte, error) {
		annotations := map[string]string{}
		maps.Copy(annotations, cc.Annotations)
		metadata["annotations"] = annotations
		return json.Marshal(map[string]any{"metadata": metadata, "spec": cc.Spec})
	}
	from, err := encode(seen, map[string]any{})
	if err != nil {
		return nil, err
	}
	to, err := encode(edited, map[string]any{"uid": seen.UID, "resourceVersion": seen.ResourceVersion})
	if err != nil {
		return nil, err
	}
	return jsonmergepatch.CreateThreeWayJSONMergePatch(from, to, from)
}

// Delete implements API.
func (c *apiClient) Delete(ctx context.Context, workspace, name string, uid types.UID) error {
	client, err := c.contracts.Socialweb(workspace)
	if err != nil {
		return err
	}
	return client.ComputeContracts().Delete(ctx, name, ofUID(uid))
}

// Withdraw implements API.
func (c *apiClient) Withdraw(ctx context.Context, cc *v1alpha1.ComputeContract) error {
	return c.patchStatus(ctx, cc, map[string]any{"phase": v1alpha1.ComputeReleased})
}

// SetConditions implements API.
func (c *apiClient) SetConditions(ctx context.Context, cc *v1alpha1.ComputeContract, conditions []metav1.Condition) error {
	return c.patchStatus(ctx, cc, map[string]any{"conditions": conditions})
}

// RemoveContractFinalizer implements API.
func (c *apiClient) RemoveContractFinalizer(ctx context.Context, cc *v1alpha1.ComputeContract) error {
	client, err := c.contracts.Socialweb(framework.WorkspaceOf(cc))
	if err != nil {
		return err
	}
	patch, err := finalizersPatch(&cc.ObjectMeta, withoutOurs(cc.Finalizers))
	if err != nil {
		return err
	}
	_, err = client.ComputeContracts().Patch(ctx, cc.Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: fieldManager})
	return err
}

// patchStatus patches status fields if the resourceVersion is current.
func (c *apiClient) patchStatus(ctx context.Context, cc *v1alpha1.ComputeContract, status map[string]any) error {
	p := metaPatch{Status: status}
	p.Metadata.UID, p.Metadata.ResourceVersion = cc.UID, cc.ResourceVersion
	return c.patch(ctx, framework.WorkspaceOf(cc), cc.Name, &p, "status")
}

// patch sends only the changed fields, which preserves fields that this version does not know.
func (c *apiClient) patch(ctx context.Context, workspace, name string, p *metaPatch, subresources ...string) error {
	client, err := c.contracts.Socialweb(workspace)
	if err != nil {
		return err
	}
	data, err := json.Marshal(p)
	if err != nil {
		return err
	}
	_, err = client.ComputeContracts().Patch(ctx, name, types.MergePatchType, data, metav1.PatchOptions{FieldManager: fieldManager}, subresources...)
	return err
}

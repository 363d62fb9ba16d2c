package recovery

import (
	"context"
	"encoding/json"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
)

// SubresourceBackup carries out an [Instruction]. It is a subresource of a ComputeContract, for
// users who may not patch the object, such as the tenants of a kcp workspace.
const SubresourceBackup = "backup"

// Instruction sets one of the annotations that control the backups of a guest.
type Instruction struct {
	Annotation string `json:"annotation"`
	// Value is the annotation's new value. An empty value removes the annotation.
	Value string `json:"value,omitempty"`
}

// Patch returns the merge patch that applies the instruction.
func (i Instruction) Patch() ([]byte, error) {
	var value any
	if i.Value != "" {
		value = i.Value
	}
	return json.Marshal(map[string]any{"metadata": map[string]any{"annotations": map[string]any{i.Annotation: value}}})
}

// Instruct sets or removes a backup annotation of a ComputeContract. It uses [SubresourceBackup] if
// the user may not patch the object.
func (c Client) Instruct(ctx context.Context, computeContract, annotation, value string) error {
	instruction := Instruction{Annotation: annotation, Value: value}
	patch, err := instruction.Patch()
	if err != nil {
		return err
	}
	err = c.API.Patch(types.MergePatchType).Resource("computecontracts").Name(computeContract).Body(patch).Do(ctx).Error()
	if !apierrors.IsForbidden(err) {
		return err
	}
	fallback := call(ctx, c.API.Post().Resource("computecontracts").Name(computeContract).SubResource(SubresourceBackup), instruction, nil)
	if apierrors.IsForbidden(fallback) {
		return err
	}
	return fallback
}

package setup

import (
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

var (
	// ErrRefused means that the checks found faults, so nothing was written.
	ErrRefused = errors.New("nothing was written")
	// ErrNotReady means that all manifests were applied, but workspaces cannot use the export yet.
	ErrNotReady = errors.New("all manifests were applied, but tenants cannot use the export yet")
)

// Init sets up the provider workspace. It first runs all checks. If a check finds a fault, Init
// writes nothing and returns ErrRefused. Otherwise it applies the objects in order, and preserves
// any fields that other managers have added. It then waits for kcp to reconcile the objects, and
// returns ErrNotReady if that wait times out. Any other error means that the options are invalid or
// a request failed.
func Init(ctx context.Context, o Options) (*Report, error) {
	r := &Report{}
	if err := o.Validate(); err != nil {
		return r, err
	}
	objects, err := o.objects()
	if err != nil {
		return r, err
	}
	w, err := newWorkspace(o.Config)
	if err != nil {
		return r, err
	}
	if r.Faults, err = w.checkServed(); err != nil {
		return r, err
	}
	if len(r.Faults) > 0 {
		return r, ErrRefused // The other checks require kcp's API.
	}
	applied, err := w.adapt(ctx, objects)
	if err != nil {
		return r, err
	}
	if err := o.preflight(ctx, w, applied, r); err != nil {
		return r, err
	}
	if len(r.Faults) > 0 {
		return r, ErrRefused
	}
	if err := o.write(ctx, w, applied); err != nil || o.DryRun {
		return r, err
	}
	cached, slice := ofKind(objects, kindCached, kindClusterCached), ofKind(objects, "InfraEndpointSlice")
	for _, ready := range []check{w.cached(cached, slice.GetName()), w.exported(o.Export)} {
		f, err := await(ctx, o.Timeout, ready)
		if err != nil {
			return r, err
		}
		if f != nil {
			r.fault(*f)
		}
	}
	if len(r.Faults) > 0 {
		return r, ErrNotReady
	}
	return r, nil
}

// preflight runs all checks without writing anything.
func (o *Options) preflight(ctx context.Context, w *workspace, objects []*unstructured.Unstructured, r *Report) error {
	for _, obj := range objects {
		switch obj.GetKind() {
		case "APIExport":
			found, err := w.checkExport(ctx, obj)
			if r.fault(found...); err != nil {
				return err
			}
		case "InfraEndpointSlice":
			if err := o.checkEndpoints(ctx, w, obj, r); err != nil {
				return err
			}
		}
	}
	w.checkShards(ctx, o.URLs, r)
	if err := o.checkShardEndpoint(ctx, r); err != nil {
		return err
	}
	if len(r.Faults) > 0 {
		return nil // Errors from the dry run would only be consequences of these faults.
	}
	for _, obj := range objects {
		if f := w.checkApply(ctx, obj, o.Force); f != nil {
			r.fault(*f)
		}
	}
	return nil
}

// write applies the objects and prints the outcome for each. In a dry run, it changes nothing.
func (o *Options) write(ctx context.Context, w *workspace, objects []*unstructured.Unstructured) error {
	suffix := ""
	if o.DryRun {
		suffix = " (dry run)"
	}
	for _, obj := range objects {
		out, err := w.apply(ctx, obj, o.DryRun, o.Force)
		if o.DryRun && isCRDMissing(obj, err) {
			out, err = created, nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", label(obj), err)
		}
		fmt.Fprintf(o.Out, "%s %s%s\n", label(obj), out, suffix)
		if obj.GetKind() != "CustomResourceDefinition" || o.DryRun {
			continue
		}
		f, err := await(ctx, establishTimeout, w.established(obj.GetName()))
		if err != nil {
			return err
		}
		if f != nil {
			return fmt.Errorf("%s; %s", f.Fault, f.Remedy)
		}
	}
	return nil
}

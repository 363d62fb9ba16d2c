package backup

import (
	"context"
	"slices"
	"strings"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/model"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// checkMounts records the mounts of a Compose project whose files a move would lose. It asks the guest before each backup
// on which a move can depend, and until the result is good. A scheduled backup does not ask otherwise, because a network file system can hang.
func (p *pass) checkMounts(ctx context.Context) {
	data := p.data()
	precedesMove := requested(p.c) || stopping(p.c) || p.task == taskFence && compute.StartedForBackup(p.c)
	if !strings.Contains(p.c.Spec.Prepare, project.Program) || p.task == taskFinish || !precedesMove && !compute.OmitsMounts(p.c) {
		return
	}
	paths, err := twice(func() ([]string, error) {
		g, err := p.login(ctx)
		if err != nil {
			return nil, err
		}
		return g.UnsavedMounts(ctx, p.c.Spec.Data.Paths)
	})
	if err != nil {
		klog.FromContext(ctx).V(1).Info("The guest has not listed its mounts", "err", err)
		p.logout()
	}
	paths = slices.DeleteFunc(paths, func(path string) bool { return v1alpha1.CheckDataPath(path) != nil })
	data.UnsavedMounts, data.MountsUnknown = paths[:min(len(paths), model.MaxUnsavedMounts)], err != nil
}

// twice repeats a read once if it fails.
func twice[T any](read func() (T, error)) (T, error) {
	if value, err := read(); err == nil {
		return value, nil
	}
	return read()
}

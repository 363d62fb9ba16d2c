package backup

import (
	"cmp"
	"context"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Files such as a database's may be unusable on another architecture, so data keeps its architecture unless
// the contract names one. The requester reads status.data.architecture to exclude hosts.

// learnArchitecture asks the guest for its architecture, once in each process.
func (p *pass) learnArchitecture(ctx context.Context) (err error) {
	if p.memory.architecture == "" {
		p.memory.architecture, err = p.guest.Architecture(ctx)
	}
	if compute.OwnsData(p.c) && p.memory.architecture != "" {
		p.data().Architecture = p.memory.architecture
	}
	return err
}

// architectureOf returns the architecture of the data that a new guest will receive, or "". If the newest
// backup names none, a guest that still has the data can know it.
func (p *pass) architectureOf(chosen choice) string {
	var architecture string
	if s := chosen.snapshot; s != nil && len(s.Paths) > 0 {
		architecture = s.Architecture
	}
	for _, other := range p.others() {
		if chosen.from == "" && compute.OwnsData(other) {
			architecture = cmp.Or(architecture, compute.Data(other).Architecture)
		}
	}
	return architecture
}

// checkArchitecture refuses a backup whose architecture became known only after the guest was rented.
func (p *pass) checkArchitecture(s *repository.Snapshot) error {
	if p.c.Spec.Architecture != "" || !compute.Contradicts(s.Architecture, p.memory.architecture) {
		return nil
	}
	return problemf(v1alpha1.ReasonRestoreFailed, "backup %.8s is from %.32q, and the guest is %s; set the contract's architecture to the first to get "+
		"another guest, or to the second to restore the data there anyway", s.ID.String(), s.Architecture, p.memory.architecture)
}

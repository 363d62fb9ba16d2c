package kubernetes

import (
	"time"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// annotationStart is set on a guest's Secret and on its Pod or VirtualMachineInstance. It contains
// a fingerprint of the configuration that the guest receives when it starts.
const annotationStart = "hosting.socialweb.computer/start"

// start describes the desired run of a guest.
type start struct {
	guest *provider.PlannedGuest
	// metaData is the meta-data file of the guest's seed.
	metaData    []byte
	fingerprint string
	short       int
	boot        int64
}

// plan computes how each guest should run, including a fingerprint of its configuration.
// The fingerprint omits the image, the storage and the ports, because changing them does not
// require a restart. The image and the storage affect only the disk, and the ports affect only the
// Service.
func (o *operation) plan() error {
	o.starts = map[string]*start{}
	for i := range o.ledger.Plan.Guests {
		g := &o.ledger.Plan.Guests[i]
		metaData, err := provider.MetaData(g, o.ledger.Plan.SSHAuthorizedKeys, o.ledger.Boot)
		if err != nil {
			return err
		}
		fingerprint, err := provider.Fingerprint([]any{string(metaData), g.CPU, g.Memory, g.Secrets})
		if err != nil {
			return err
		}
		o.starts[objectName(&o.ledger.Ledger, g)] = &start{guest: g, metaData: metaData, fingerprint: fingerprint, boot: o.ledger.Boot}
	}
	return nil
}

// keepsRun reports whether an existing run should remain. If not, the run must be deleted before a
// new run starts.
func (s *start) keepsRun(r *run, now time.Time) bool {
	switch {
	case r.deleting:
		return false
	case r.end != nil, r.ending: // The guest may have powered itself off permanently.
		return true
	case r.finished:
		s.short = 0
		if now.Sub(r.created) < provider.Steady {
			s.short = r.short + 1
		}
		return false
	}
	return r.fingerprint == s.fingerprint
}

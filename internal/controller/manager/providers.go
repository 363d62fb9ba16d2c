package manager

import (
	"context"
	"errors"
	"io"
	"strings"

	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/controller/bidder"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Providers contains the providers of the hosting controller, by name.
type Providers map[string]provider.Provider

// Close closes the providers that implement io.Closer.
func (providers Providers) Close() error {
	var errs []error
	for _, p := range providers {
		if closer, ok := p.(io.Closer); ok {
			errs = append(errs, closer.Close())
		}
	}
	return errors.Join(errs...)
}

// logWarnings finds the providers that do not fully isolate their guests. It logs
// a warning for each one. It does not fail if a provider cannot start guests, because the
// running guests still need the controllers and the relay.
func (providers Providers) logWarnings(ctx context.Context) {
	log := klog.FromContext(ctx)
	for name, p := range providers {
		guests, ok := p.(*supervisor.Provider)
		if !ok {
			continue
		}
		switch w, err := guests.Warning(ctx); {
		case err != nil:
			log.Error(err, "New guests cannot start", "provider", name)
		case w != nil:
			for problem := range strings.SplitSeq(w.Message, "; ") {
				log.Info("Warning: guests are not isolated from this host", "provider", name, "reason", w.Reason, "message", problem)
			}
		}
	}
}

// warning implements bidder.Config.Warning.
func (providers Providers) warning(name string) bidder.Warning {
	if guests, ok := providers[name].(*supervisor.Provider); ok {
		if w := guests.KnownWarning(); w != nil {
			return bidder.Warning(*w)
		}
	}
	return bidder.Warning{}
}

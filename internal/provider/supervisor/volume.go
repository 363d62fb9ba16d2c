package supervisor

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// volumePollInterval is how often the provider checks its directory while the directory is empty.
// The check detects that a volume has been mounted there.
const volumePollInterval = time.Second

// checkVolume returns ErrStorageUnavailable if the deployments have disappeared from the directory.
// The provider never removes a ledger, so deployments can disappear only if the volume was
// unmounted or moved.
func (p *Provider) checkVolume() error {
	populated := p.populated.Load()
	found, err := exists(filepath.Join(p.config.Dir, "deployments"))
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", provider.ErrStorageUnavailable, err)
	case found:
		p.populated.Store(true)
	case populated:
		return fmt.Errorf("%s: %w", p.config.Dir, provider.ErrStorageUnavailable)
	}
	return nil
}

// whenPopulated calls f as soon as the provider's directory contains deployments. Calling the
// returned function cancels the wait.
func (p *Provider) whenPopulated(f func()) (stop func()) {
	populated := func() bool { return p.checkVolume() == nil && p.populated.Load() }
	if populated() {
		f()
		return func() {}
	}
	ctx, cancel := context.WithCancel(p.ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		if wait.PollUntilContextCancel(ctx, volumePollInterval, false, func(context.Context) (bool, error) { return populated(), nil }) == nil {
			f()
		}
	})
	return func() {
		cancel()
		polling.Wait()
	}
}

package supervisor

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Notify implements provider.Provider.
func (p *Provider) Notify(changed func(provider.Ref)) (stop func()) {
	notify := func(dir string) {
		if l, err := (deploymentDir{dir: dir}).ledger(); err == nil && l != nil && !l.Deleted {
			changed(l.Ref)
		}
	}
	p.mu.Lock()
	id := p.next
	p.next++
	p.changed[id] = notify
	p.mu.Unlock()
	stopWaiting := p.whenPopulated(func() {
		dirs, _ := fs.Glob(os.DirFS(p.config.Dir), "deployments/*/*") // it fails only for an invalid pattern
		for _, dir := range dirs {
			notify(filepath.Join(p.config.Dir, dir))
		}
	})
	return func() {
		stopWaiting()
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.changed, id)
	}
}

// notifyAll notifies all subscribers that a deployment's guests have changed.
func (p *Provider) notifyAll(at deploymentDir) {
	p.mu.Lock()
	all := slices.Collect(maps.Values(p.changed))
	p.mu.Unlock()
	for _, f := range all {
		f(at.dir)
	}
}

package repostore

import (
	"context"
	"testing"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// silentRepo returns a repository whose PDS accepts calls but never responds.
func silentRepo(did string) *memRepo {
	r := newMemRepo(did)
	r.hook = func(ctx context.Context, _ string, _ atproto.Key) memFault {
		<-ctx.Done()
		return memFault{err: ctx.Err()}
	}
	return r
}

// At startup, a replica is not ready until it has read each repository once. A repository that is
// mounted later must not affect readiness. Otherwise all replicas would become unready at the same
// time.
func TestLaterMountDoesNotAffectReadiness(t *testing.T) {
	w := newWorld(t)
	silent := MountedRepo{Workspace: "two", Name: "silent", Repo: silentRepo("did:plc:silentsilentsilentsilen"), Access: AccessRead, Default: true}

	late := w.live("A")
	eventually(t, "the replica to be ready", func() bool { return late.hub.Ready() == nil })
	late.hub.SetRepo(silent)
	if err := late.hub.Ready(); err != nil {
		t.Errorf("Ready after a later mount: %v, want success", err)
	}

	early := w.prepareLive("B")
	early.hub.SetRepo(silent)
	early.hub.SetMountsLoaded()
	if err := early.hub.Ready(); err == nil {
		t.Error("Ready succeeded at startup before the repository was read")
	}
	silent.Default = false
	early.hub.SetRepo(silent)
	eventually(t, "readiness without the followed account", func() bool { return early.hub.Ready() == nil })
}

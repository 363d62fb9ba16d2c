package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/guest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/provider/fake"
	"socialweb.computer/infra-apiserver/internal/util/authorizedkey"
	hostingv1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// disk represents a guest, and holds what the oracle knows about that guest.
type disk struct {
	center           *center
	ref              provider.Ref
	address, hostKey string
	// award is the key of the guest's award. It is empty for a guest outside the market.
	award string
	// If this guest was created by an undelete, the field "previous" is the guest that last had its
	// disk. Otherwise, the field is nil.
	previous *disk
	// used is true once a requester has accepted the guest.
	used bool
	// wasKept is true if the disk was kept after the guest ended.
	wasKept bool
	// userData is the user data that the guest has received.
	userData                 string
	exitCode                 *int32
	broken, deleted, stopped bool
	diskFacts
	evictionFacts
	dataFacts
	lossFacts
	agentFacts
}

func (g *disk) String() string {
	return fmt.Sprintf("guest %.6s (%s, %q)", g.ref.Name, g.award, g.userData)
}

func (g *disk) runs() bool { return !g.deleted && !g.broken && g.exitCode == nil }

func (g *disk) powerOff(exitCode int32) {
	g.center.note("%s powers off with exit code %d", g, exitCode)
	g.exitCode = &exitCode
	g.center.hosting.enqueue(hosting.Key{Workspace: workspace, Name: g.ref.Name})
}

func (g *disk) breakDown() {
	g.center.note("the disk of %s breaks", g)
	g.broken = true
	g.center.hosting.enqueue(hosting.Key{Workspace: workspace, Name: g.ref.Name})
}

// volume is a fake provider. It notifies the oracle whenever it creates or deletes a disk.
type volume struct {
	*fake.Provider
	center *center
	disks  map[string]*disk
	// The map named "kept" has an entry for each retained disk. The value is the last guest that
	// used the disk.
	kept map[string]*disk
	// hidden makes the provider's directory appear empty.
	hidden bool
}

func (v *volume) Apply(ctx context.Context, d *provider.Deployment, plan *provider.Plan, token int64) error {
	return v.change(ctx, d.Ref, func() error { return v.Provider.Apply(ctx, d, plan, token) })
}

func (v *volume) Delete(ctx context.Context, ref provider.Ref, token int64) error {
	return v.change(ctx, ref, func() error { return v.Provider.Delete(ctx, ref, token) })
}

func (v *volume) change(ctx context.Context, ref provider.Ref, do func() error) error {
	return call(ctx, "change guests", func() error {
		if v.hidden {
			return provider.ErrStorageUnavailable
		}
		err := do()
		c, names := v.center, v.Guests()
		for _, name := range slices.Sorted(maps.Keys(v.disks)) {
			if !slices.Contains(names, name) {
				c.diskDeleted(v.disks[name])
				v.kept[name] = v.disks[name]
				delete(v.disks, name)
			}
		}
		for _, name := range names {
			if n := len(c.disks); v.disks[name] == nil {
				v.disks[name] = &disk{
					center: c, ref: ref, address: fmt.Sprintf("93.184.%d.%d", n/200, n%200+1), hostKey: sshKey(n),
					award: requestKey(rfpOf(c.deployments.items[ref.Name])).RKey,
				}
				v.inherit(name)
				c.diskCreated(v.disks[name])
			}
		}
		v.checkKeptDisks()
		seen, _ := v.Provider.Observe(direct, ref) // the fake cannot fail here
		for i := range seen.Guests {
			g := v.disks[seen.Guests[i].Name]
			if g.stopped = seen.Guests[i].Phase == hostingv1.GuestStopped; g.stopped || g.boot != seen.Ledger.Boot {
				g.reboot()
			}
			g.noteBoot(seen.Ledger.Boot)
		}
		return err
	})
}

func (v *volume) Observe(ctx context.Context, ref provider.Ref) (*provider.Observed, error) {
	return callWithResult(ctx, "read guests", func() (*provider.Observed, error) {
		if v.hidden {
			return &provider.Observed{}, nil
		}
		seen, err := v.Provider.Observe(ctx, ref)
		v.center.must(err)
		for i := range seen.Guests {
			status := &seen.Guests[i]
			g := v.disks[status.Name]
			status.Endpoints[0].Address, status.SSHHostKeys = g.address, []string{g.hostKey}
			switch {
			case g.broken:
				status.Phase, status.DiskLost = hostingv1.GuestLost, true
			case g.exitCode != nil:
				status.Phase, status.Reason, status.ExitCode = hostingv1.GuestEnded, "PoweredOff", g.exitCode
			}
		}
		return seen, nil
	})
}

// login simulates an SSH login to a contract's guest, and returns that guest. The guest accepts
// only one SSH principal, which belongs to the request that created the guest's disk.
func (c *chain) login(cc *contract) (*disk, error) {
	for _, g := range c.disks {
		if g.runs() && !g.stopped && !g.dead && !c.dropGuestReplies && cc.Status.Endpoint == g.address+":22" && g.first().award == authorizedkey.Principal(cc.Status.Attempt.AuthorizedKey) {
			return g, nil
		}
	}
	return nil, errors.New("the guest does not answer")
}

// Check implements requester.Guests.
func (c *chain) Check(ctx context.Context, cc *contract) error {
	return call(ctx, "log in", func() error {
		if _, err := c.login(cc); err != nil {
			if g := c.guestOf(cc); g != nil && cc.Status.AuthorityID != "" {
				g.unreachable = true
			}
			return fmt.Errorf("%w: %w", client.ErrUnreachable, err)
		}
		return nil
	})
}

// Sync implements requester.Guests. A simulated guest applies only the first configuration that it
// receives, as the real guest agent does.
func (s *site) Sync(ctx context.Context, _ requester.Key, cc *contract) (*guest.Status, error) {
	return callWithResult(ctx, "configure", func() (*guest.Status, error) {
		g, err := s.login(cc)
		if err != nil {
			return nil, err
		}
		switch g.used = true; {
		case g.userData != "":
		case cc.Status.AuthorityID != "":
			return &guest.Status{Phase: guest.Unconfigured}, nil
		default:
			g.store, g.keys.Lines = s.incarnation, cc.Spec.SSHAuthorizedKeys
			s.delivered(g, cc.Spec.UserData)
		}
		if g.userDataFails {
			return &guest.Status{InstanceID: g.award, Phase: guest.Failed}, nil
		}
		return &guest.Status{InstanceID: g.award, Phase: guest.Done}, nil
	})
}

func (*site) KeepLog(context.Context, *contract) error { return nil }

package simulation

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/controller/infra"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/computecontract"
)

// site simulates an installation that requests guests. It has an API server, the
// deployment controller, the requester and the backup controller.
type site struct {
	*chain
	name string
	siteStore
	contracts                     table[contract, *contract]
	mount                         *mount
	clock                         *siteClock
	server, controller, requester *process
	backups, checks, deliveries   *process
	healthFacts
	follows map[requester.Key]followed
	dumps   []siteDump
	// incarnation changes whenever the store is restored or lost.
	incarnation int
	// backupsKnown maps an Infra to its first ComputeContract whose status has listed a backup.
	backupsKnown map[types.UID]types.UID
	// confirmedHold is true if the deployment controller's last status write has shown a hold.
	confirmedHold bool
}

// siteStore is the content of a site's store, except for the ComputeContracts.
type siteStore struct {
	repo  *v1alpha1.AtprotoRepo
	views map[string]*view
	// lastDeletion is the revision that the repository had when the site last deleted an object.
	// Only objects with a record count.
	lastDeletion string
}

type siteDump struct {
	siteStore
	contracts map[string]*contract
	number    int
}

var accountKey = requester.Key{Workspace: workspace, Repo: repo}

func (c *chain) addSite() *site {
	name := fmt.Sprint("site", len(c.sites))
	s := &site{chain: c, name: name, server: c.newProcess(name + " server"), controller: c.newProcess(name + " controller"), requester: c.newProcess(name + " requester")}
	s.backups = c.newProcess(name + " backups")
	s.checks, s.deliveries = c.newProcess(name+" checks"), c.newProcess(name+" deliveries")
	s.clock = &siteClock{world: c.world}
	s.contracts = table[contract, *contract]{c, computecontract.Kind(skewed{world: c.world}), nil, s.contractChanged}
	c.sites = append(c.sites, s)
	s.install()
	return s
}

// install sets up the installation with an empty store and a new AtprotoRepo.
func (s *site) install() {
	r := &v1alpha1.AtprotoRepo{ObjectMeta: metav1.ObjectMeta{Name: repo, UID: s.uid()}}
	r.Status.DID, r.Status.Access = s.alice.did, v1alpha1.AccessReadWrite
	s.note("%s starts with an empty store as %.8s", s.name, r.UID)
	s.load(siteDump{siteStore: siteStore{repo: r, views: map[string]*view{}}, contracts: map[string]*contract{}})
}

func (s *site) backUp() siteDump {
	dump := siteDump{s.siteStore, maps.Clone(s.contracts.items), len(s.alice.dumps) - 1}
	dump.views = maps.Clone(s.views)
	s.dumps = append(s.dumps, dump)
	return dump
}

func (s *site) restore(dump siteDump) {
	s.note("store of %s is restored to backup %d", s.name, dump.number)
	s.load(dump)
}

func (s *site) load(dump siteDump) {
	s.forgetLosses()
	s.siteStore = dump.siteStore
	s.views, s.contracts.items = maps.Clone(dump.views), maps.Clone(dump.contracts)
	s.incarnation, s.backupsKnown = s.tick(), map[types.UID]types.UID{}
	s.noteLostEvidence(s.alice.current())
	s.restart()
}

func (s *site) ownProcesses() []*process {
	return []*process{s.server, s.controller, s.requester, s.backups, s.checks, s.deliveries}
}

func (s *site) stop() {
	s.note("%s stops", s.name)
	for _, p := range s.ownProcesses() {
		p.stopped = true
	}
}

func (s *site) restart() {
	s.note("%s restarts", s.name)
	s.mount = &mount{site: s, gap: true}
	launch(s.server, s.mount.reconcile)
	s.server.enqueue(taskIngest)
	s.restartControllers()
}

func (s *site) restartControllers() {
	s.follows, s.confirmedHold = map[requester.Key]followed{}, false
	rules := &requester.Rules{MaxPrice: market.Free}
	for _, h := range s.centers {
		rules.Bidders = append(rules.Bidders, h.pds.did)
	}
	s.clock.awakeSince = s.now
	launch(s.controller, inWorldTime(s.clock, infra.NewReconciler(controllerAPI{s}, controllerCache{s}, s.clock)))
	requests := requester.NewReconciler(&requester.Environment{
		API: requesterAPI{s}, Remote: &network{world: s.world, places: map[string]place{}}, Guests: s, Rules: rules, Clock: s.clock,
		Reachable: s.reachable, Failure: s.failure,
		AwakeSince: func() time.Time { return s.clock.awakeSince },
		Follow:     func(k requester.Key, rkey string, dids []string) { s.follows[k] = followed{rkey, dids} },
		Enqueue:    func(k requester.Key) { s.requester.enqueue(k) },
		Poller:     &market.Poller[requester.Key]{},
	})
	if s.internet != nil {
		s.internet.connectRequester(s, requests)
	}
	launch(s.requester, inWorldTime(s.clock, requests.Reconcile))
	s.launchBackups()
	s.launchHealth()
	s.enqueueAll()
}

func (s *site) enqueueAll() {
	s.requester.enqueue(accountKey)
	for _, v := range s.views {
		s.viewChanged(v)
	}
	for _, c := range s.contracts.items {
		s.contractChanged(c)
	}
}

func (s *site) receive(from *pds, key atproto.Key) {
	if from == s.alice {
		s.mount.receiveEvent(key)
	}
	for k, f := range s.follows {
		if slices.Contains(f.dids, from.did) && (key.RKey == "" || key.RKey == f.rkey) {
			s.requester.enqueue(k)
		}
	}
}

func (s *site) contractChanged(c *contract) {
	if owner := lifecycle.OwnerOf(c); owner != nil {
		s.controller.enqueue(infra.Key{Kind: owner.Kind, Workspace: workspace, Name: owner.Name})
	}
	s.controller.enqueue(infra.Key{Kind: "ComputeContract", Workspace: workspace, Name: c.Name})
	s.requester.enqueue(requester.Key{Workspace: workspace, Name: c.Name})
	s.dataChanged(c)
	s.enqueueHealth()
}

func (s *site) viewChanged(v *view) {
	s.enqueueHealth()
	s.server.enqueue(v.Name)
	s.controller.enqueue(infra.Key{Kind: v.Kind, Workspace: workspace, Name: v.Name})
	for _, c := range (controllerCache{s}).ContractsOf(v.UID) {
		s.controller.enqueue(infra.Key{Kind: "ComputeContract", Workspace: workspace, Name: c.Name})
	}
}

// updateRepo edits the status of the AtprotoRepo. It then enqueues the keys that the controllers'
// real event handlers would enqueue.
func (s *site) updateRepo(edit func(*v1alpha1.AtprotoRepoStatus)) {
	old := s.repo
	s.repo = old.DeepCopy()
	edit(&s.repo.Status)
	if requester.NeedsAudit(old, s.repo) {
		s.requester.enqueue(accountKey)
	}
	if !ptr.Equal(old.Status.Executor, s.repo.Status.Executor) || orphansOf(old).Message != orphansOf(s.repo).Message {
		for _, v := range s.views {
			s.viewChanged(v)
		}
	}
}

func conditionOf(conditions []metav1.Condition, kind string) metav1.Condition {
	return ptr.Deref(meta.FindStatusCondition(conditions, kind), metav1.Condition{})
}

func orphansOf(r *v1alpha1.AtprotoRepo) metav1.Condition {
	return conditionOf(r.Status.Conditions, v1alpha1.ConditionOrphans)
}

func (s *site) writable() bool { return s.repo.Status.Access == v1alpha1.AccessReadWrite }

func (s *site) recoveryAccount() recovery.Account {
	return recovery.Account{Records: s.alice, DID: s.alice.did, Holder: string(s.repo.UID)}
}

func (s *site) contractList() (list []contract) {
	for _, c := range sortedValues(s.contracts.items) {
		list = append(list, *c)
	}
	return list
}

// Evidence implements the evidence subresource for the deployment controller and the requester.
func (s *site) Evidence(ctx context.Context, _, _ string, query recovery.Query) (*recovery.Evidence, error) {
	return callWithResult(ctx, "evidence", func() (*recovery.Evidence, error) {
		m := s.mount
		if query.Sync || m.knownRev == "" {
			if err := m.sync(); err != nil {
				return nil, err
			}
		}
		return m.index.Evidence(direct, s.recoveryAccount(), m.RepoState, query)
	})
}

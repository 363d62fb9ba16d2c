// Package notifier reports the problems of the default workspace: it keeps a gauge, sends messages
// to one URL, and pings another. It reads all objects from the caches of the controllers, so it cannot delay them.
//
// The notifier stores whether a delivery fails, and which problems it has reported, so that it can report
// their end after a restart.
package notifier

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/util/awake"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

const (
	fieldManager  = "infra-notifier"
	checkInterval = 5 * time.Second
	// pingInterval leaves time for slow requests, because a receiver may allow only one second beyond five minutes.
	pingInterval = 4 * time.Minute
	// keyInterval is how often the notifier asks whether the recovery key has been exported.
	keyInterval = time.Minute
	// requestTimeout limits a request to a receiver or to the API server.
	requestTimeout = 10 * time.Second
)

// Config configures a Notifier.
type Config struct {
	// Server is the API server.
	Server *rest.Config
	// Informers are those of the process. If it is nil, the notifier has its own.
	Informers *framework.Informers
	// Renting and Hosting select the kinds to read, because each role has its own permissions.
	Renting, Hosting bool
	Receivers        Receivers
	// Clock defaults to the real clock.
	Clock clock.WithTicker
}

// Notifier reports problems.
type Notifier struct {
	config       Config
	api          typed.SocialwebV1alpha1Interface
	kinds        map[*view.Kind]*framework.Informer
	awake        *awake.Tracker
	schedule     schedule
	notify, ping delivery
	// stored is this process's part of status.notified.
	stored []v1alpha1.NotifiedProblem
	// resumed is true once the state of an earlier process has been read.
	resumed bool
	// key is the last known state of the recovery key. keyAskedAt is the time of the last request for it.
	key        problem.KeyState
	keyAskedAt time.Time
}

// New returns a Notifier. It does not read the files with the URLs, whose absence must not stop the controllers.
func New(c Config) (*Notifier, error) {
	if c.Clock == nil {
		c.Clock = clock.RealClock{}
	}
	api, err := typed.NewForConfig(c.Server)
	if err != nil {
		return nil, err
	}
	if c.Informers, err = c.Informers.OrNew(c.Server, nil, false); err != nil {
		return nil, err
	}
	kinds := map[*view.Kind]*framework.Informer{view.AtprotoRepos: c.Informers.AtprotoRepos()}
	if c.Renting {
		kinds[view.Infras], kinds[view.EphemeralInfras] = c.Informers.Infras(), c.Informers.EphemeralInfras()
		kinds[view.ComputeContracts] = c.Informers.ComputeContracts()
	}
	if c.Hosting {
		kinds[view.ComputeOffers], kinds[view.ManagedDeployments] = c.Informers.ComputeOffers(), c.Informers.ManagedDeployments()
	}
	return &Notifier{
		config: c, api: api, kinds: kinds, awake: awake.NewTracker(c.Clock), schedule: schedule{entries: map[string]*entry{}},
		notify: delivery{condition: problem.ConditionNotifyFailed}, ping: delivery{condition: problem.ConditionPingFailed},
	}, nil
}

// Ready returns a closed channel, because nothing needs to wait for the notifier.
func (n *Notifier) Ready() <-chan struct{} {
	ready := make(chan struct{})
	close(ready)
	return ready
}

// Run reports problems until ctx is canceled. It always returns nil.
func (n *Notifier) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer setGauge(nil)
	tasks.Go(func() { n.awake.Run(ctx) })
	n.config.Informers.StartWithContext(ctx)
	for _, informer := range n.kinds {
		informer.AwaitAnswer(ctx)
	}
	if ctx.Err() != nil {
		return nil
	}
	for {
		n.check(ctx, n.workspace())
		select {
		case <-ctx.Done():
			return nil
		case <-n.config.Clock.After(checkInterval):
		}
	}
}

// workspace returns the last known objects. A failed list removes none, so an outage ends no problem.
func (n *Notifier) workspace() *problem.Workspace {
	w := problem.NewWorkspace()
	for kind, informer := range n.kinds {
		w.AddError(kind, informer.Err())
		for _, obj := range framework.ByIndex[runtime.Object](informer, cache.NamespaceIndex, framework.DefaultWorkspace) {
			w.Add(obj)
		}
	}
	return w
}

func (n *Notifier) check(ctx context.Context, w *problem.Workspace) {
	now, to := n.config.Clock.Now(), n.config.Receivers
	w.Key = n.keyState(ctx, w, now)
	problems := problem.List(w, now)
	setGauge(problems)
	if to.URLFile != "" {
		n.resume(w.Repos)
		n.sendDue(ctx, w, problems, now)
		n.store(ctx, w.Repos, nil)
	}
	if to.PingURLFile != "" && n.ping.due(now) && n.canRead(ctx, w) {
		n.ping.record(ctx, to.ping(ctx), now, pingInterval)
	}
	n.notify.publish(ctx, n.api, w.Repos, now)
	n.ping.publish(ctx, n.api, w.Repos, now)
}

// keyState returns the last known state of the recovery key, which no object shows.
func (n *Notifier) keyState(ctx context.Context, w *problem.Workspace, now time.Time) problem.KeyState {
	if w.UsesRecoveryKey() && now.Sub(n.keyAskedAt) >= keyInterval {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		response, err := recovery.Client{API: n.api.RESTClient()}.BackupKey(ctx)
		n.key, n.keyAskedAt = cmp.Or(problem.KeyStateOf(response.NeverExported, err), n.key), now
	}
	return n.key
}

// sendDue sends at most one message. After a failure, it sends one even without news, because only
// a delivery shows that the failure has ended.
func (n *Notifier) sendDue(ctx context.Context, w *problem.Workspace, problems []problem.Problem, now time.Time) {
	// A message that arrives would contradict this problem.
	problems = slices.DeleteFunc(problems, func(p problem.Problem) bool { return p.Reason == problem.ConditionNotifyFailed })
	to, news := n.config.Receivers, n.schedule.next(problems, w.Recovered, now, n.awake.Since())
	if !n.notify.due(now) {
		return
	}
	if news.empty() && n.notify.failure == "" {
		_, err := readURL(to.URLFile) // The owner should learn of a wrong file before a message is due.
		n.notify.record(ctx, err, now, 0)
		return
	}
	heading := accountName(w.Repos) + ": " + problem.Summary(n.schedule.count(problems, news.ended))
	if n.notify.failure != "" {
		heading += " Earlier messages could not be delivered."
	}
	// The process can end as soon as the message has arrived, and the next one must then report the end of its problems.
	n.store(ctx, w.Repos, news.appeared)
	err := to.send(ctx, compose(heading, news, to.Format))
	if err == nil {
		n.schedule.sent(news, now)
	}
	n.notify.record(ctx, err, now, 0)
}

// canRead reports whether the installation can read its state. A watch outlives the store, so the
// function also makes a consistent read, which does not involve a PDS.
func (n *Notifier) canRead(ctx context.Context, w *problem.Workspace) bool {
	if len(w.Unread) > 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := n.api.AtprotoRepos().List(ctx, metav1.ListOptions{Limit: 1})
	return err == nil
}

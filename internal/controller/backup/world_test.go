package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/controller/backup/backuptest"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testleak"
	"socialweb.computer/infra-apiserver/internal/testutil/teststorage"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	testleak.Main(m, goleak.IgnoreTopFunction("github.com/ipfs/go-log/writer.(*MirrorWriter).logRoutine"))
}

const (
	dataPath, repositoryName, password = "/srv/db", "shop/db", "password"
	backedUp, restored                 = v1alpha1.ConditionBackedUp, v1alpha1.ConditionRestored
)

var (
	start      = time.Date(2026, 12, 1, 1, 0, 0, 0, time.UTC)
	errCrashed = errors.New("the controller has crashed")
)

// A world runs a Reconciler with a real repository in memory. The test plays the other controllers.
type world struct {
	t       *testing.T
	clock   *clocktesting.FakeClock
	files   *teststorage.Memory
	storage *backuptest.Storage
	r       *Reconciler
	awards  []recovery.Award

	mu        sync.Mutex // guards the fields below
	contracts map[string]*v1alpha1.ComputeContract
	guests    map[string]*backuptest.Guest // a missing guest is unreachable
	version   int
	logins    int
	// steps counts the calls to the API, the storage and the guests. The controller crashes at step
	// crashAt, and all its calls fail from then until its restart.
	steps, crashAt int
	crashed        bool
}

func newWorld(t *testing.T) *world {
	w := &world{
		t: t, clock: clocktesting.NewFakeClock(start), storage: &backuptest.Storage{Password: password},
		contracts: map[string]*v1alpha1.ComputeContract{}, guests: map[string]*backuptest.Guest{},
	}
	w.useStorage(teststorage.NewMemory())
	w.restart()
	return w
}

func (w *world) useStorage(files *teststorage.Memory) {
	w.files, w.storage.Backend = files, files
	files.SetFault(func(op teststorage.Op, _ string) error {
		if op == teststorage.OpLoad {
			return nil // A crash at a read equals a crash at the next step.
		}
		return w.step()
	})
}

func (w *world) restart() {
	w.crashed = false
	w.r = NewReconciler(&Environment{API: w, Guests: w, Storage: w.storage, Clock: w.clock, KeyCost: repository.CheapKeyCost})
}

func (w *world) step() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.steps++
	if w.crashed = w.crashed || w.steps == w.crashAt; w.crashed {
		return errCrashed
	}
	return nil
}

func (w *world) Contract(_ context.Context, k Key) (*v1alpha1.ComputeContract, error) {
	if err := w.step(); err != nil {
		return nil, err
	}
	if c := w.get(k.Name); c != nil {
		return c, nil
	}
	return nil, apierrors.NewNotFound(v1alpha1.Resource("computecontracts"), k.Name)
}

func (w *world) Sharing(_, name string) (found []*v1alpha1.ComputeContract) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.contracts {
		if compute.DeclaresData(c) && c.Spec.Backup.Repository == name {
			found = append(found, c)
		}
	}
	return found
}

func (w *world) UpdateStatus(_ context.Context, c *v1alpha1.ComputeContract) (*v1alpha1.ComputeContract, error) {
	if err := w.step(); err != nil {
		return nil, err
	}
	if w.get(c.Name).ResourceVersion != c.ResourceVersion {
		return nil, apierrors.NewConflict(v1alpha1.Resource("computecontracts"), c.Name, errors.New("stale"))
	}
	w.edit(c.Name, func(stored *v1alpha1.ComputeContract) { stored.Status = *c.Status.DeepCopy() })
	return w.get(c.Name), nil
}

func (*world) Holder(context.Context, string, string) (string, error) { return "us", nil }

func (w *world) Evidence(context.Context, string, string, recovery.Query) (*recovery.Evidence, error) {
	return &recovery.Evidence{Awards: w.awards}, w.step()
}

func (w *world) Open(_ context.Context, c *v1alpha1.ComputeContract) (Guest, error) {
	if err := w.step(); err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.logins++
	if g := w.guests[c.Name]; g != nil {
		return g, nil
	}
	return nil, client.ErrUnreachable
}

func (w *world) get(name string) *v1alpha1.ComputeContract {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.contracts[name].DeepCopy()
}

func (w *world) data(name string) v1alpha1.GuestDataStatus { return compute.Data(w.get(name)) }

func (w *world) edit(name string, change func(*v1alpha1.ComputeContract)) {
	was, is := w.get(name), w.get(name)
	change(is)
	w.mu.Lock()
	w.version++
	is.ResourceVersion, w.contracts[name] = strconv.Itoa(w.version), is
	w.mu.Unlock()
	w.r.Changed(Key{Name: name}, was, is)
}

// create adds a Pending contract.
func (w *world) create(name string, changes ...func(*v1alpha1.ComputeContract)) {
	c := &v1alpha1.ComputeContract{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name), Annotations: map[string]string{}}}
	c.Spec.Data, c.Spec.Backup = &v1alpha1.ContractData{Paths: []string{dataPath}}, &v1alpha1.BackupLocation{Repository: repositoryName}
	c.Spec.DataRole, c.Status.Phase = v1alpha1.DataActive, v1alpha1.ComputePending
	for _, change := range changes {
		change(c)
	}
	w.contracts[name] = c
}

// rent adds a contract whose guest has been accepted and has no user data.
func (w *world) rent(name string, changes ...func(*v1alpha1.ComputeContract)) *backuptest.Guest {
	accept := func(c *v1alpha1.ComputeContract) {
		c.Status.Phase, c.Status.Receipt = v1alpha1.ComputeRequesting, &v1alpha1.ContractReceipt{}
		c.Status.Attempt = &v1alpha1.ContractAttempt{AuthorizedKey: "key of " + name, Subject: &v1alpha1.AwardSubject{Contract: "db"}}
	}
	w.create(name, append([]func(*v1alpha1.ComputeContract){accept}, changes...)...)
	w.guests[name] = &backuptest.Guest{Files: map[string]string{}, Before: func(context.Context, string) error { return w.step() }}
	return w.guests[name]
}

// configure delivers the user data, which succeeds.
func (w *world) configure(name string) {
	w.guests[name].HasUserData = true
	w.edit(name, func(c *v1alpha1.ComputeContract) {
		c.Status.Phase, c.Status.HeldAt = v1alpha1.ComputeHeld, new(metav1.NewTime(w.clock.Now()))
	})
	w.edit(name, condition(v1alpha1.ConditionConfigured, metav1.ConditionTrue, v1alpha1.ReasonConfigured))
}

// serve starts a guest, writes its file and takes a backup.
func (w *world) serve(name, content string, changes ...func(*v1alpha1.ComputeContract)) *backuptest.Guest {
	w.t.Helper()
	g := w.rent(name, changes...)
	w.settle()
	w.configure(name)
	g.Files[dataPath] = content
	w.edit(name, func(c *v1alpha1.ComputeContract) { c.Spec.Backup.Request = "first" })
	w.settle()
	w.want(name, backedUp, v1alpha1.ReasonBackedUp)
	return g
}

// settle reconciles all contracts until none has anything to do at the present time.
func (w *world) settle() {
	w.t.Helper()
	for range 20 {
		version, again := w.version, false
		for _, name := range slices.Sorted(maps.Keys(w.contracts)) {
			at, err := w.r.Reconcile(w.t.Context(), Key{Name: name})
			if w.crashed {
				w.restart()
				again = true
			} else if err != nil {
				w.t.Fatalf("Reconcile(%s) = %v, want no error", name, err)
			}
			again = again || !at.IsZero() && !at.After(w.clock.Now())
		}
		if !again && version == w.version {
			return
		}
	}
	w.t.Fatal("the contracts keep changing")
}

func (w *world) wait(d time.Duration) {
	w.t.Helper()
	w.clock.Step(d)
	w.settle()
}

func (w *world) change(name string, changes ...func(*v1alpha1.ComputeContract)) {
	w.t.Helper()
	for _, change := range changes {
		w.edit(name, change)
	}
	w.settle()
}

// want checks the reason of a condition, and that its message contains each of the given parts.
func (w *world) want(name, kind, reason string, parts ...string) {
	w.t.Helper()
	c := meta.FindStatusCondition(w.get(name).Status.Conditions, kind)
	if c == nil || c.Reason != reason || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(c.Message, part) }) {
		w.t.Fatalf("%s of %s = %+v, want the reason %s and a message with %q", kind, name, c, reason, parts)
	}
}

func (w *world) equal(what string, got, want any) {
	w.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		w.t.Fatalf("%s = %v, want %v", what, got, want)
	}
}

// newest returns the generation and the content of the newest backup.
func (w *world) newest() string {
	w.t.Helper()
	ctx := w.t.Context()
	repo, err := repository.Open(ctx, storage.Sub(w.files.Clone(), repositoryName), []string{password}, repository.Options{Clock: w.clock})
	if err != nil {
		w.t.Fatal(err)
	}
	list, err := repo.Snapshots(ctx)
	if err != nil {
		w.t.Fatal(err)
	}
	files, err := backuptest.Read(ctx, repo, list[0].Tree)
	if err != nil {
		w.t.Fatal(err)
	}
	return fmt.Sprintf("%d:%s", list[0].Generation, files[dataPath])
}

// fail makes one method of a guest return an error. A nil error removes the failure.
func (w *world) fail(name, method string, err error) {
	w.guests[name].Before = func(_ context.Context, called string) error {
		if called == method && err != nil {
			return err
		}
		return w.step()
	}
}

func condition(kind string, status metav1.ConditionStatus, reason string) func(*v1alpha1.ComputeContract) {
	return func(c *v1alpha1.ComputeContract) {
		meta.SetStatusCondition(&c.Status.Conditions, metav1.Condition{Type: kind, Status: status, Reason: reason, LastTransitionTime: metav1.NewTime(start)})
	}
}

func role(r v1alpha1.DataRole) func(*v1alpha1.ComputeContract) {
	return func(c *v1alpha1.ComputeContract) { c.Spec.DataRole = r }
}

func from(value string) func(*v1alpha1.ComputeContract) {
	return func(c *v1alpha1.ComputeContract) { c.Spec.Data.From = value }
}

func latest(id string) func(*v1alpha1.ComputeContract) {
	return func(c *v1alpha1.ComputeContract) { c.Spec.Backup.Latest = id }
}

func annotate(key, value string) func(*v1alpha1.ComputeContract) {
	return func(c *v1alpha1.ComputeContract) { c.Annotations[key] = value }
}

func succeed(name string) func(*v1alpha1.ComputeContract) {
	return func(c *v1alpha1.ComputeContract) {
		c.Spec.DataRole, c.Spec.Backup.Predecessor = v1alpha1.DataActive, name
	}
}

func release(c *v1alpha1.ComputeContract) { c.Spec.Release = true }

func end(c *v1alpha1.ComputeContract) { c.Status.Phase = v1alpha1.ComputeFailed }

func adopt(key string) func(*v1alpha1.ComputeContract) {
	return func(c *v1alpha1.ComputeContract) {
		c.Status.AuthorityID, c.Status.Attempt.AuthorizedKey = key, "key of "+key
	}
}

var (
	unreachable = condition(v1alpha1.ConditionGuestReachable, metav1.ConditionFalse, v1alpha1.ReasonGuestUnreachable)
	stop        = condition(v1alpha1.ConditionGuestStopped, metav1.ConditionTrue, v1alpha1.ReasonStopped)
)

package repostore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	plaintext "k8s.io/apiserver/pkg/storage/value/encrypt/identity"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
)

// crashChildEnv is the environment variable that passes a crashCase to a child process as JSON.
const crashChildEnv = "REPOSTORE_CRASH_CASE"

// crashCase describes the operation that a child process runs. It also names the step at which the
// process is killed.
type crashCase struct {
	Endpoint, Prefix            string // etcd's endpoint and key prefix
	PDS, PLC, Account, Password string
	// Scenario is a key of crashScenarios. Name is the name of the object that the scenario
	// operates on.
	Scenario, Name string
	// The process is killed when it reaches Point for the Nth time. If Point is empty, the process
	// runs to the end and prints its steps.
	Point string
	Nth   int
}

// runCrashChild is the main function of a child process.
func runCrashChild(spec string) error {
	var c crashCase
	if err := json.Unmarshal([]byte(spec), &c); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(workspaces.With(context.Background(), "one"), testTimeout)
	defer cancel()
	clk := &jumpClock{}
	if crashScenarios[c.Scenario].late {
		clk.jump(time.Hour)
	}
	r, done, err := c.open(ctx, clk, "child")
	if err != nil {
		return err
	}
	defer done()
	seen := map[string]int{}
	r.hub.failpoint = func(point string) bool {
		seen[point]++
		if c.Point == "" {
			fmt.Println("step", point, seen[point])
		} else if point == c.Point && seen[point] == c.Nth {
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
			select {} // Wait for the signal.
		}
		return false
	}
	if err := crashScenarios[c.Scenario].act(ctx, r, c.Name); err != nil {
		return err
	}
	fmt.Println("acknowledged")
	return nil
}

// open returns a replica that uses the case's etcd and PDS.
func (c crashCase) open(ctx context.Context, clk clock.WithTicker, name string) (*replica, func(), error) {
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{c.Endpoint}, DialTimeout: 10 * time.Second})
	if err != nil {
		return nil, nil, err
	}
	http := pdsnet.NewHTTPClient(true)
	done := func() {
		http.CloseIdleConnections()
		_ = etcd.Close() // The process or the test is ending anyway.
	}
	repo, err := atproto.Login(ctx, c.PDS, atproto.Credentials{Identifier: c.Account, Password: c.Password}, atproto.LoginOptions{HTTP: http, PLCURL: c.PLC, Timeout: putTimeout})
	if err != nil {
		done()
		return nil, nil, err
	}
	raw, err := rawWidgets(etcd, c.Prefix)
	if err != nil {
		done()
		return nil, nil, err
	}
	w := &world{prefix: c.Prefix, ws: "one", etcd: etcd}
	r := &replica{world: w, name: name, hub: NewHub(HubConfig{
		Etcd: etcd, Prefix: c.Prefix, Clock: clk, Replica: name, IntentTerm: intentTerm, PutTimeout: putTimeout,
	})}
	r.store = newStore(r.hub, storeConfig{
		raw: raw, mapper: w.mapper, resource: widgetResource, resourcePrefix: testPrefix,
		codec: widgetCodec, transformer: plaintext.NewEncryptCheckTransformer(), annotated: true,
	})
	r.hub.SetRepo(MountedRepo{Workspace: w.ws, Name: testRepo, Repo: repo, Default: true, Access: AccessReadWrite})
	r.hub.SetMountsLoaded()
	return r, done, nil
}

// crashScenario is an operation during which a process is killed.
type crashScenario struct {
	// The parent process calls the function "before" to prepare the state. The child process calls
	// the function "act", which is the operation under test.
	before, act func(ctx context.Context, r *replica, name string) error
	// If late is true, the child process runs its operation only after the write intents from the
	// preparation step have expired.
	late bool
	// applied reports whether the operation took effect completely. notApplied reports whether it
	// had no effect.
	applied, notApplied func(obj *widget, record map[string]any) bool
}

func crashCreate(ctx context.Context, r *replica, name string) error {
	w := aWidget(name, "created")
	setLabel(w, "created")
	_, err := r.create(ctx, w)
	return err
}

// foreignPut returns a step that writes the record directly, bypassing the storage.
func foreignPut(text string) func(ctx context.Context, r *replica, name string) error {
	return func(ctx context.Context, r *replica, name string) error {
		_, err := r.m().Repo.PutRecord(ctx, recordKey(name), widgetRecord(text), atproto.Swap{Any: true})
		return err
	}
}

func foreignDelete(ctx context.Context, r *replica, name string) error {
	_, err := r.m().Repo.DeleteRecord(ctx, recordKey(name), atproto.Swap{Any: true})
	return err
}

// interruptedAt returns a step that runs the given operation and aborts it at a failpoint. Like a
// crash, the abort skips all cleanup.
func interruptedAt(point string, act func(ctx context.Context, r *replica, name string) error) func(ctx context.Context, r *replica, name string) error {
	return func(ctx context.Context, r *replica, name string) error {
		defer func(was func(string) bool) {
			r.hub.failpoint = was
			_ = recover()
		}(r.hub.failpoint)
		r.hub.failpoint = func(p string) bool {
			if p == point {
				panic("dead at " + p)
			}
			return false
		}
		return errors.Join(act(ctx, r, name), errors.New("the operation did not reach its failpoint"))
	}
}

func sweepOnce(ctx context.Context, r *replica, _ string) error {
	r.hub.sweep(ctx, synchronously)
	return nil
}

func listOnce(ctx context.Context, r *replica, _ string) error {
	_, err := r.list(ctx)
	return err
}

func inOrder(steps ...func(ctx context.Context, r *replica, name string) error) func(ctx context.Context, r *replica, name string) error {
	return func(ctx context.Context, r *replica, name string) error {
		for _, f := range steps {
			if err := f(ctx, r, name); err != nil {
				return err
			}
		}
		return nil
	}
}

package kubectlinfra

import (
	"bytes"
	"context"
	"flag"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	testingclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestMain(m *testing.M) {
	testguest.RunAgent()
	runPlugin()
	// Under nohup, the plugin's processes would inherit the ignored SIGHUP. They do not inherit a handler.
	if signal.Ignored(syscall.SIGHUP) {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	// Run more tests in parallel than there are cores, because most tests spend their time waiting
	// for a server or a guest. The -parallel flag overrides this value.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	testdev.Main(m)
}

// result is the output and the exit code of a command.
type result struct {
	out, err string
	code     int
}

// plugin runs kubectl-infra commands against one dev server.
type plugin struct{ *testdev.Dev }

// do runs the plugin in this process.
func (p plugin) do(ctx context.Context, args ...string) result {
	var out, errOut bytes.Buffer
	code := Run(ctx, append([]string{"--kubeconfig", p.Kubeconfig}, args...), Streams{Out: &out, Err: &errOut, Clock: testingclock.NewFakePassiveClock(time.Now())})
	return result{out.String(), errOut.String(), code}
}

// run runs a command that must succeed, and returns its output.
func (p plugin) run(t *testing.T, args ...string) string {
	t.Helper()
	r := p.do(t.Context(), args...)
	if r.code != 0 {
		t.Fatalf("kubectl infra %v: exit %d\n%s%s", args, r.code, r.out, r.err)
	}
	return r.out
}

// fails() runs a command, and checks that the command fails with the given exit code and message.
func (p plugin) fails(t *testing.T, code int, want string, args ...string) {
	t.Helper()
	if r := p.do(t.Context(), args...); r.code != code || r.err != want+"\n" || r.out != "" {
		t.Errorf("kubectl infra %v: exit %d, want %d\n%s\nwant %s\n%s", args, r.code, code, r.err, want, r.out)
	}
}

// contracts returns staged contracts with the given names.
func contracts(names ...string) []v1alpha1.Contract {
	out := make([]v1alpha1.Contract, len(names))
	for i, name := range names {
		out[i] = v1alpha1.Contract{Name: name, State: v1alpha1.ContractStaged}
	}
	return out
}

func (p plugin) create(t *testing.T, name string, list ...v1alpha1.Contract) *v1alpha1.Infra {
	t.Helper()
	o := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: v1alpha1.InfraSpec{Private: new(false), Description: "of " + name, Contracts: list}}
	o, err := p.Client.SocialwebV1alpha1().Infras().Create(t.Context(), o, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func (p plugin) get(t *testing.T, name string) *v1alpha1.Infra {
	t.Helper()
	o, err := p.Client.SocialwebV1alpha1().Infras().Get(t.Context(), name, metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// change updates an Infra. It retries after a conflict, because the server updates an object's sync
// status shortly after each write.
func (p plugin) change(t *testing.T, name string, edit func(*v1alpha1.Infra)) {
	t.Helper()
	p.write(t, name, edit, func(o *v1alpha1.Infra) error {
		_, err := p.Client.SocialwebV1alpha1().Infras().Update(t.Context(), o, metav1.UpdateOptions{})
		return err
	})
}

// observe sets the status of an Infra as its controller would.
func (p plugin) observe(t *testing.T, name string, change func(*v1alpha1.InfraStatus)) {
	t.Helper()
	p.write(t, name, func(o *v1alpha1.Infra) { change(&o.Status) }, func(o *v1alpha1.Infra) error {
		_, err := p.Client.SocialwebV1alpha1().Infras().UpdateStatus(t.Context(), o, metav1.UpdateOptions{})
		return err
	})
}

func (p plugin) write(t *testing.T, name string, edit func(*v1alpha1.Infra), put func(*v1alpha1.Infra) error) {
	t.Helper()
	testwait.Until(t, "a write of "+name, func() error {
		o := p.get(t, name)
		edit(o)
		err := put(o)
		if err != nil && !apierrors.IsConflict(err) {
			t.Fatal(err)
		}
		return err
	})
}

// TestPlugin runs the tests that require no controller. They share one server.
func TestPlugin(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{})}
	for name, run := range map[string]func(*testing.T, plugin){
		"request, stage, release":     testStateCommands,
		"request after the end":       testRequestOfAnEndedContract,
		"request during a release":    testRequestDuringARelease,
		"deleted after staging":       testDeletedAfterStaging,
		"a conflict is retried":       testConflictRetry,
		"agree after a conflict":      testAgreeAfterAConflict,
		"confirmation":                testConfirmation,
		"dry run and output":          testDryRunAndOutput,
		"refusals":                    testRefusals,
		"record":                      testRecord,
		"record with unknown fields":  testRecordUnknownFields,
		"an invalid record":           testRecordInvalid,
		"wait for a phase":            testWaitPhase,
		"wait for a deletion":         testWaitDelete,
		"logs of a canceled request":  testFollowCanceledRequest,
		"completion":                  testCompletion,
		"tree of a collection":        testTreeCollection,
		"names of guests":             testGuestNames,
		"a misspelled type":           testMisspelledType,
		"deleted while awaited":       testDeletedWhileAwaited,
		"delete":                      testDelete,
		"create without waiting":      testCreateWithoutController,
		"secrets in a file":           testSecretOutputIsPrivate,
		"a role that names one Infra": testRoleThatNamesOneInfra,
		"tree":                        testTree,
	} {
		t.Run(name, func(t *testing.T) { run(t, p) })
	}
}

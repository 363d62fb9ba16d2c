package kubectlinfra

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	testingclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/testutil/testbinary"
	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
)

func TestRun(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})}
	userData := func(script string) string {
		path := filepath.Join(t.TempDir(), "user-data")
		require.NoError(t, os.WriteFile(path, []byte("#!/bin/sh\n"+script), 0o600))
		return path
	}
	released := func(t *testing.T) {
		t.Helper()
		testwait.Until(t, "the release", func() error {
			runs, err := p.Client.SocialwebV1alpha1().EphemeralInfras().List(t.Context(), metav1.ListOptions{})
			require.NoError(t, err)
			guests, err := p.Hosting.ManagedDeployments().List(t.Context(), metav1.ListOptions{})
			require.NoError(t, err)
			if len(runs.Items)+len(guests.Items) > 0 {
				return fmt.Errorf("%d deployments and %d guests are left", len(runs.Items), len(guests.Items))
			}
			return nil
		})
	}

	t.Run("returns the output and the exit code after the user data", func(t *testing.T) {
		r := p.do(t.Context(), "run", "--user-data", userData("sleep 1; echo prepared >/root/file"), "--", "cat file; exit 7")
		require.Equal(t, "prepared\n", r.out, r.err)
		require.Equal(t, 7, r.code)
		require.Contains(t, r.err, "The guest is ready")
		released(t)
	})
	t.Run("gets a guest from an offer with a region", func(t *testing.T) {
		offers, err := p.Hosting.ComputeOffers().List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		patch := []byte(`{"spec":{"region":"berlin"}}`)
		_, err = p.Hosting.ComputeOffers().Patch(t.Context(), offers.Items[0].Name, types.MergePatchType, patch, metav1.PatchOptions{})
		require.NoError(t, err)
		require.Equal(t, "running\n", p.run(t, "run", "--", "echo running"))
		released(t)
	})
	t.Run("keeps several arguments apart", func(t *testing.T) {
		require.Equal(t, "[a b][][$HOME]", p.run(t, "run", "--", "sh", "-c", `printf '[%s]' "$@"`, "sh", "a b", "", "$HOME"))
		released(t)
	})
	t.Run("extends the deadline only without --ttl", func(t *testing.T) {
		clock := testingclock.NewFakeClock(time.Now())
		start := func(flags ...string) (name string, finish func()) {
			var out, errOut testbinary.Buffer
			in, typed := io.Pipe()
			code := make(chan int, 1)
			go func() {
				args := slices.Concat([]string{"--kubeconfig", p.Kubeconfig, "run"}, flags, []string{"--", "echo started; cat"})
				code <- Run(t.Context(), args, Streams{In: in, Out: &out, Err: &errOut, Clock: clock})
			}()
			testwait.Until(t, "the command", func() error {
				if out.Len() == 0 {
					return fmt.Errorf("no output; the errors are %q", errOut.String())
				}
				return nil
			})
			return regexp.MustCompile(`run-\w{8}`).FindString(errOut.String()), func() {
				require.NoError(t, typed.Close())
				require.Zero(t, <-code, errOut.String())
			}
		}
		lifetime := func(name string) time.Duration {
			run, err := p.Client.SocialwebV1alpha1().EphemeralInfras().Get(t.Context(), name, metav1.GetOptions{})
			require.NoError(t, err)
			return run.Status.ExpiresAt.Sub(run.CreationTimestamp.Time).Round(time.Minute)
		}
		limited, finishLimited := start("--ttl=1h")
		open, finishOpen := start()
		for _, want := range []time.Duration{90 * time.Minute, 2 * time.Hour} {
			clock.Step(30 * time.Minute)
			testwait.Until(t, "the extension", func() error {
				if got := lifetime(open); got != want {
					return fmt.Errorf("the lifetime is %s, want %s", got, want)
				}
				return nil
			})
		}
		require.Equal(t, time.Hour, lifetime(limited))
		finishLimited()
		finishOpen()
		released(t)
	})
	t.Run("is private, has a deadline and releases on an interrupt", func(t *testing.T) {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		var out, errOut testbinary.Buffer
		code := make(chan int, 1)
		go func() {
			args := []string{"--kubeconfig", p.Kubeconfig, "run", "-q", "--ttl=10m", "--", "echo started; sleep 600"}
			code <- Run(ctx, args, Streams{Out: &out, Err: &errOut})
		}()
		testwait.Until(t, "the command", func() error {
			if !strings.Contains(out.String(), "started") {
				return fmt.Errorf("no output; the errors are %q", errOut.String())
			}
			return nil
		})
		runs, err := p.Client.SocialwebV1alpha1().EphemeralInfras().List(ctx, metav1.ListOptions{})
		require.NoError(t, err)
		require.EqualValues(t, 600, *runs.Items[0].Spec.TTLSeconds)
		records, _, err := p.Repo.ListRecords(ctx, lexicons.EphemeralInfra, "", 10)
		require.NoError(t, err)
		require.Empty(t, records)
		interrupt()
		require.Equal(t, interrupted, <-code)
		require.Empty(t, errOut.String())
		released(t)
	})
	t.Run("create names a missing Secret", func(t *testing.T) {
		r := p.do(t.Context(), "create", "web", "--secret", "absent")
		require.Equal(t, 1, r.code)
		require.Regexp(t, "error: the guest starts as soon as its Secret can be read: .*absent", r.err)
		p.run(t, "delete", "web")
	})
	t.Run("explains failures", func(t *testing.T) {
		for want, args := range map[string][]string{
			`it has no image "windows"`:     {"--image=windows"},
			"the user data was not applied": {"--user-data", userData("exit 3")},
			"put the command after --":      {"uname"},
			"invalid --ttl 5s":              {"--ttl=5s"},
			`--bidder "bob": not a handle`:  {"--bidder=bob"},
			"resources.memory":              {"--memory=0"},
			"use a size such as":            {"--memory=1"},
		} {
			r := p.do(t.Context(), append([]string{"run"}, args...)...)
			require.Equal(t, 1, r.code, r.err)
			require.Contains(t, r.err, want)
		}
		released(t)
	})
}

func TestRunReportsAHostThatCannotStartGuests(t *testing.T) {
	t.Parallel()
	agent := filepath.Join(t.TempDir(), "infra-guest")
	require.NoError(t, os.WriteFile(agent, []byte("#!/bin/sh\necho /host/path is broken >&2\nexit 78\n"), 0o755))
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: agent})}
	r := p.do(t.Context(), "run", "--timeout=2m", "--", "true")
	require.Equal(t, 1, r.code, r.err)
	require.Contains(t, r.err, "error: no acceptable bid was received")
	require.Contains(t, r.err, "SandboxUnavailable (the host cannot isolate guests")
	public, offer, _ := strings.Cut(r.err, "computeoffer/local cannot start guests: ")
	require.NotContains(t, public, "/host/path")
	require.Contains(t, offer, "/host/path", "this user may read the offer")
	require.NotContains(t, r.err, "provided no guest within")
}
